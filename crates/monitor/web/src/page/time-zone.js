// Each screen shows its times in one zone: the browser's, unless a report asks for another.

export const LOCAL_ZONE = localZone();

/** A time in one of the monitor's sentences, with the word before it: `since 22:05 UTC`. */
const TIME_OF_DAY = /\b(since|from|at|to) (\d\d):(\d\d) ([A-Z][A-Za-z]+|[+-][\d:]*\d)/g;
const DAY = 86_400_000;
const DATED_TIME = /(\d{4}-\d\d-\d\d) (\d\d:\d\d) ([A-Z][A-Za-z]+|[+-][\d:]*\d)/g;

/** No zone is further from UTC, ms. */
const MAX_OFFSET = 14 * 3_600_000;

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
 * Returns the sentence of an incident with its times in this zone. The monitor wrote them in its
 * own. A time that cannot be placed keeps the name of its zone.
 * @param {{ summary: string, kind: string, since: string, until: ?string }} incident
 * @param {string} [timeZone]
 * @returns {string}
 */
export function summaryIn({ summary, kind, since, until }, timeZone) {
    // The time at which a job was due is in the zone of its schedule.
    const times = kind === 'job' ? [] : [since, until];
    /** @type {Map<string, number>} How far each named zone is ahead of UTC, apart from whole days. */
    const offsets = new Map();
    return datedTimesIn(summary, times, timeZone)
        .replace(TIME_OF_DAY, (text, word, hour, minute, zone) => {
            const clock = 60_000 * (60 * hour + Number(minute));
            const known = 60_000 * Math.floor(Date.parse(times.shift() ?? '') / 60_000);
            // Zones differ by quarter hours.
            if (!offsets.has(zone) && (clock - known) % 900_000 === 0) {
                offsets.set(zone, clock - known);
            }
            // Other times, such as when most hosts recovered, are in the zone of the start.
            const next = clock - (offsets.get(zone) ?? NaN);
            const near = known || Date.parse(since);
            const time = next + DAY * Math.round((near - next) / DAY);
            return Number.isNaN(time) ? text : `${word} ${wallTime(time, timeZone).slice(-5)}`;
        });
}

/**
 * Converts times such as `2027-01-02 09:10 CET`. Browsers cannot read such names of zones, so each
 * offset comes from the start or the end of the incident.
 * @param {string} summary
 * @param {(?string)[]} ends
 * @param {string} [timeZone]
 * @returns {string}
 */
function datedTimesIn(summary, ends, timeZone) {
    const unmatched = ends.map((end) => 60_000 * Math.floor(Date.parse(end ?? '') / 60_000));
    const offsets = new Map([['UTC', 0]]);
    return summary.replace(DATED_TIME, (text, date, clock, zone) => {
        const written = Date.parse(`${date}T${clock}Z`);
        const at = unmatched.findIndex((end) => Math.abs(written - end) <= MAX_OFFSET && (written - end) % 900_000 === 0);
        if (!offsets.has(zone) && at >= 0) {
            offsets.set(zone, written - unmatched.splice(at, 1)[0]);
        }
        const time = written - (offsets.get(zone) ?? NaN);
        return Number.isNaN(time) ? text : wallTime(time, timeZone);
    });
}
