// Each screen shows its times in one zone: the browser's, unless a report asks for another.

export const LOCAL_ZONE = localZone();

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
