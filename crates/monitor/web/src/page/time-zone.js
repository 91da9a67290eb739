// Each screen shows its times in one zone: the browser's, unless a report asks for another.

export const LOCAL_ZONE = localZone();

const DAY = 24 * 3_600_000;

/** @type {Map<string, Intl.DateTimeFormat>} They are slow to create. */
const formats = new Map();

/** @returns {string} The name of the browser's zone, or its offset if the browser knows no name. */
function localZone() {
    const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
    if (timeZone && timeZone !== 'Etc/Unknown') {
        return timeZone;
    }
    const ahead = -new Date().getTimezoneOffset();
    return ahead ? (ahead > 0 ? '+' : '-') + new Date(60_000 * Math.abs(ahead)).toISOString().slice(11, 16) : 'UTC';
}

/**
 * Returns a time as `2026-01-31 03:12`.
 * @param {number} time
 * @param {string} [timeZone]
 * @returns {string}
 */
export function wallTime(time, timeZone = LOCAL_ZONE) {
    const named = timeZone === LOCAL_ZONE ? undefined : timeZone;
    // Swedish dates follow ISO 8601.
    const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'short', timeZone: named });
    formats.set(timeZone, format);
    return format.format(time);
}

/**
 * Returns a time as `12:51`, and with its date if it is more than 12 hours away.
 * @param {string} time As in RFC 3339.
 * @param {string} [timeZone]
 * @returns {string}
 */
export function clockTime(time, timeZone) {
    const instant = Date.parse(time);
    return wallTime(instant, timeZone).slice(Math.abs(Date.now() - instant) < 12 * 3_600_000 ? -5 : 0);
}

/**
 * Returns the sentence of an incident with its times in this zone. The monitor wrote them in its own.
 * @param {{ summary: string, times: { text: string, unix_ms: number, has_date: boolean }[] }} incident
 * @param {string} [timeZone]
 * @returns {string}
 */
export function summaryIn({ summary, times }, timeZone) {
    return times.reduce((sentence, time) => sentence.replaceAll(time.text, wallTime(time.unix_ms, timeZone).slice(time.has_date ? 0 : -5)), summary);
}

/**
 * Returns the first instant at which the clocks of a zone show a time or a later one: daylight saving skips and repeats times.
 * @param {number} shown That time, as if it were in UTC.
 * @param {string} timeZone
 * @returns {number}
 */
export function instantOf(shown, timeZone) {
    /** @type {(instant: number) => number} */
    const wall = (instant) => Date.parse(`${wallTime(instant, timeZone).replace(' ', 'T')}Z`);
    const byOffsets = [shown - DAY, shown + DAY].map((near) => shown - (wall(near) - near));
    return Math.min(...byOffsets.filter((instant) => wall(instant) >= shown));
}

/**
 * Returns a sentence of the monitor with the browser's times in place of those in RFC 3339.
 * @param {string} sentence
 * @returns {string}
 */
export function withLocalTimes(sentence) {
    return sentence.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => (Date.parse(time) ? wallTime(Date.parse(time)) : time));
}
