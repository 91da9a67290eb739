// Reads the period of a report as people say it, such as `last night`, in the report's time zone.

/** The hours at which a night begins and ends. */
const [EVENING, MORNING] = [18, 8];

const HOUR = 3_600_000;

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
 * Returns the parameters of the API for a period: a name, a month, a day, or a length such as `12h` that ends now.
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
    if (/^(\d+[mhd])+$/.test(period)) {
        return { since: period };
    }
    const date = new Date(period);
    const isDay = /^\d{4}-\d\d-\d\d$/.test(period) && date.toJSON()?.startsWith(period);
    if (!isDay && !PERIODS.includes(period)) {
        throw new PeriodError(`unknown period “${text}”: expected ${PERIODS.join(', ')}, a month such as 2026-11, a day such as 2026-11-30, or a length such as 12h`);
    }
    const wall = wallClock(timeZone);
    const ends = isDay ? NAMED.today(partsOf(date)) : NAMED[period](partsOf(new Date(wall(now))));
    const [since, until] = ends.map((end) => new Date(instantOf(Date.UTC(...end), wall)).toISOString());
    return { since, until };
}

/**
 * @param {Date} date
 * @returns {Today}
 */
function partsOf(date) {
    return { year: date.getUTCFullYear(), month: date.getUTCMonth(), day: date.getUTCDate(), weekday: (date.getUTCDay() + 6) % 7 };
}

/**
 * Returns a function that tells what the clocks of a zone show at an instant, as if that were UTC.
 * @param {string} timeZone
 * @returns {(instant: number) => number}
 */
function wallClock(timeZone) {
    let format;
    try {
        format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
    } catch {
        throw new PeriodError(`unknown time zone “${timeZone}”: expected one such as Europe/Berlin, UTC or +01:00`);
    }
    return (instant) => {
        const [, sign = '+', hours = 0, minutes = 0] = format.format(instant).match(/([+-])(\d\d):(\d\d)/) ?? [];
        return instant + Number(`${sign}1`) * (hours * HOUR + minutes * 60_000);
    };
}

/**
 * Returns the first instant at which the clocks show this time or a later one: daylight saving skips or repeats midnight in some zones.
 * @param {number} shown
 * @param {(instant: number) => number} wall
 * @returns {number}
 */
function instantOf(shown, wall) {
    const byOffsets = [shown - 24 * HOUR, shown + 24 * HOUR].map((near) => shown - (wall(near) - near));
    return Math.min(...byOffsets.filter((instant) => wall(instant) >= shown));
}
