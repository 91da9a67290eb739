// Each screen shows its times in one zone: the browser's, unless a report asks for another.

export const LOCAL_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** A time in one of the monitor's sentences, with the word before it: `since 22:05 UTC`. */
const TIME_OF_DAY = /\b(since|from|at|to) \d\d:(\d\d) (?:[A-Z][A-Za-z]+|[+-][\d:]*\d)/g;
const DATE_IN_UTC = /(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC/g;

/** @type {Map<string, Intl.DateTimeFormat>} They are slow to create. */
const formats = new Map();

/**
 * Returns a time as `2026-01-31 03:12`.
 * @param {number} time
 * @param {string} [timeZone]
 * @returns {string}
 */
export function wallTime(time, timeZone = LOCAL_ZONE) {
    // Swedish dates follow ISO 8601.
    const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'short', timeZone });
    formats.set(timeZone, format);
    return format.format(time);
}

/**
 * Returns the sentence of an incident with its times in this zone. The monitor wrote them in its
 * own. A time that is neither the start nor the end keeps the name of its zone.
 * @param {{ summary: string, kind: string, since: string, until: ?string }} incident
 * @param {string} [timeZone]
 * @returns {string}
 */
export function summaryIn({ summary, kind, since, until }, timeZone) {
    // The time at which a job was due is in the zone of its schedule.
    const times = kind === 'job' ? [] : [since, until];
    return summary
        .replace(TIME_OF_DAY, (text, word, minute) => {
            const time = Date.parse(times.shift() ?? '');
            // Zones differ by quarter hours.
            const isSame = (Math.floor(time / 60_000) - minute) % 15 === 0;
            return isSame ? `${word} ${wallTime(time, timeZone).slice(-5)}` : text;
        })
        .replace(DATE_IN_UTC, (text, date, clock) => {
            const time = Date.parse(`${date}T${clock}Z`);
            return Number.isNaN(time) ? text : wallTime(time, timeZone);
        });
}
