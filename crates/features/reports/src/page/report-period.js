// Reads the period of a report as people say it, such as `last night`, in the report's time zone.

import { readRange } from './time-range.js';
import { instantOf, wallTime } from './time-zone.js';

/** The hours at which a night begins and ends. */
const [EVENING, MORNING] = [18, 8];

/** @typedef {{ year: number, month: number, day: number, weekday: number }} Today Months begin at 0, weeks on Monday. */

/**
 * The periods that have a name. Each returns its beginning and its end on the wall clock, as arguments of `Date.UTC`.
 * @type {Record<string, (today: Today) => number[][]>}
 */
const NAMED = {
    'last night': ({ year, month, day }) => [[year, month, day - 1, EVENING], [year, month, day, MORNING]],
    today: ({ year, month, day }) => [[year, month, day], [year, month, day + 1]],
    yesterday: ({ year, month, day }) => [[year, month, day - 1], [year, month, day]],
    'this week': ({ year, month, day, weekday }) => [[year, month, day - weekday], [year, month, day - weekday + 7]],
    'last week': ({ year, month, day, weekday }) => [[year, month, day - weekday - 7], [year, month, day - weekday]],
    'this month': ({ year, month }) => [[year, month, 1], [year, month + 1, 1]],
    'last month': ({ year, month }) => [[year, month - 1, 1], [year, month, 1]],
};

export const PERIODS = Object.keys(NAMED);

/** The text is not a period, or the time zone is unknown. */
export class PeriodError extends Error {}

/**
 * Returns the parameters of the API for a period: a name, a month, a day, or what “Go to” takes.
 * @param {string} text
 * @param {string} timeZone
 * @param {number} now
 * @returns {{ month?: string, since?: string, until?: string }}
 */
export function readPeriod(text, timeZone, now) {
    const period = text.trim().toLowerCase().replace(/\s+/g, ' ');
    if (/^\d{4}-\d\d$/.test(period)) {
        return { month: period };
    }
    try {
        wallTime(now, timeZone);
    } catch {
        throw new PeriodError(`unknown time zone “${timeZone}”: expected one such as Europe/Berlin, UTC or +01:00`);
    }
    const date = new Date(period);
    const isDay = /^\d{4}-\d\d-\d\d$/.test(period) && date.toJSON()?.startsWith(period);
    if (!isDay && !PERIODS.includes(period)) {
        const range = readRange(period, now, timeZone);
        if (!range?.since) {
            throw new PeriodError(`unknown period “${text}”: expected ${PERIODS.join(', ')}, a month such as 2026-11, a day such as 2026-11-30, past times such as 13:20 to 13:30, or a length such as 12h`);
        }
        return range.until ? { since: range.since, until: range.until } : range;
    }
    const ends = isDay ? NAMED.today(partsOf(date)) : NAMED[period](partsOf(new Date(wallTime(now, timeZone).slice(0, 10))));
    const [since, until] = ends.map((end) => new Date(instantOf(Date.UTC(...end), timeZone)).toISOString());
    return { since, until };
}

/**
 * @param {Date} date
 * @returns {Today}
 */
function partsOf(date) {
    return { year: date.getUTCFullYear(), month: date.getUTCMonth(), day: date.getUTCDate(), weekday: (date.getUTCDay() + 6) % 7 };
}
