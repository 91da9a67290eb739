// The time range that all graphs of a view share: links to the usual ones, and a field for a time.

import { go } from './address.js';
import { choice, withParameters } from './choices.js';
import { element } from './text.js';
import { LOCAL_ZONE, instantOf, wallTime } from './time-zone.js';

const RANGES = { '1h': 'hour', '3h': '3 hours', '24h': 'day', '7d': 'week', '30d': 'month', '365d': 'year' };

/** The demo's faults last for seconds. */
const DEMO_RANGES = { '5m': '5 minutes', '1h': 'hour' };

const HOUR = 3_600_000;

export const EXAMPLES = '03:12, 03:00 to 04:00, 2026-01-31 03:12, or 6h';

/** @typedef {{ since: string, until: string, at: string }} Range `at` is marked in the graphs. */

let isDemo = false;

/** The address that the field was last filled for. */
let filledFor = '';

// One form serves all drawings of a view, so that a new step does not discard what is being typed.
const field = element('input', { name: 'time', placeholder: '03:12', title: EXAMPLES, autocomplete: 'off', spellcheck: false });
const mistake = element('span', { role: 'alert' });
const form = element('form', { className: 'time-form', onsubmit: submit }, element('label', {}, 'Go to ', field), LOCAL_ZONE, mistake);

/** @param {boolean} value */
export function setDemo(value) {
    isDemo = value;
}

/** @returns {string} The range of a view that has chosen none. */
export function usualRange() {
    return isDemo ? '5m' : '3h';
}

/** @returns {number} The time that the reader has typed, or `NaN`. */
export function markedTime() {
    return Date.parse(new URLSearchParams(location.search).get('at') ?? '');
}

/**
 * Returns the address of this view for another range.
 * @param {Partial<Range>} range
 * @returns {URL}
 */
export function withRange({ since, until, at }) {
    return withParameters({ since, until, at, skip: '' });
}

/**
 * Returns the links and the field that change the range.
 * @param {{ since?: string, until?: string }} shown
 * @param {HTMLElement[]} others Further links.
 * @returns {HTMLElement}
 */
export function rangeChoices(shown, ...others) {
    if (filledFor !== location.href) {
        filledFor = location.href;
        [field.value, mistake.textContent] = [rangeText(shown), ''];
        field.size = Math.max(8, field.value.length);
    }
    const ranges = Object.entries(isDemo ? DEMO_RANGES : RANGES);
    const links = ranges.map(([since, name]) => choice(withRange({ since }), name, since === shown.since && !shown.until));
    return element('nav', { className: 'choices', ariaLabel: 'Range of the graphs' }, ...links, ...others, form);
}

/**
 * Returns a range as it would be typed; nothing if one of the links names it.
 * @param {{ since?: string, until?: string }} range
 * @returns {string}
 */
function rangeText({ since = '', until = '' }) {
    if (markedTime()) {
        return wallTime(markedTime());
    }
    return !until && (since in RANGES || since === usualRange()) ? '' : writeRange({ since, until });
}

/**
 * Returns a range as `readRange` reads it.
 * @param {{ since: string, until: string }} range
 * @param {string} [timeZone]
 * @returns {string}
 */
export function writeRange({ since, until }, timeZone) {
    const [from, to] = [since, until].map((time) => (time.includes('T') && Date.parse(time) ? wallTime(Date.parse(time), timeZone) : ''));
    if (from) {
        return `${from} to ${to.replace(from.slice(0, 11), '') || 'now'}`;
    }
    return until ? '' : since;
}

/** @param {Event} event */
function submit(event) {
    event.preventDefault();
    const range = readRange(field.value, Date.now());
    mistake.textContent = range ? '' : `Expected a past time such as ${EXAMPLES}.`;
    if (range) {
        go(withRange(range));
    }
}

/**
 * Reads a time, a day, two of these with `to` between them, or a length that ends now.
 * @param {string} typed
 * @param {number} now
 * @param {string} [timeZone] That of times which name none.
 * @returns {?Partial<Range>} `null` if it is invalid or in the future.
 */
export function readRange(typed, now, timeZone = LOCAL_ZONE) {
    const text = typed.trim().toLowerCase();
    if (/^([1-9]\d{0,3}[mhd])*$/.test(text)) {
        return { since: text };
    }
    // A zone that is named once holds for both ends.
    const bare = text.replace(/(?<=\d)\s*(utc|gmt|z)\b/g, '');
    const zone = bare === text ? timeZone : 'UTC';
    const [first, second, ...rest] = bare.split(/\s+(?:to|-)\s+|(?<=:\d\d)-/);
    const start = readTime(first, now, -1, zone);
    /** @type {(time: number) => string} */
    const iso = (time) => new Date(time).toISOString();
    if (!(start < now) || rest.length > 0) {
        return null;
    }
    if (second === 'now') {
        return { since: iso(start) };
    }
    if (second === undefined && first.includes(':')) {
        // The history keeps minutes for two days, and quarter hours for two weeks.
        const margin = HOUR * (now - start < 47 * HOUR ? 0.5 : now - start < 13 * 24 * HOUR ? 6 : 24);
        return { since: iso(start - margin), until: iso(start + margin), at: iso(start) };
    }
    const last = readTime(second ?? first, start + 1, 1, zone);
    // A date alone includes that day.
    const end = !last || second?.includes(':') ? last : readTime('00:00', last + 1, 1, zone);
    return end > start ? { since: iso(start), until: iso(end) } : null;
}

/**
 * Reads a date, a time of day, or both.
 * @param {string} text
 * @param {number} near A time of day means its nearest occurrence on one side of this time.
 * @param {-1 | 1} side Before or after.
 * @param {string} zone
 * @returns {number} `NaN` if the clocks never show that time.
 */
function readTime(text, near, side, zone) {
    const [found, date, written = '00:00'] = text.match(/^(\d{4}-\d\d-\d\d)?[t\s]*(?:(\d?\d:\d\d)(?::\d\d)?)?$/) ?? [];
    if (!found || Number.isNaN(near)) {
        return NaN;
    }
    const clock = written.padStart(5, '0');
    /** @type {(day: string) => number} */
    const on = (day) => {
        const shown = Date.parse(`${day}T${clock}Z`);
        return shown > 0 ? instantOf(shown, zone) : NaN;
    };
    const today = Date.parse(wallTime(near, zone).slice(0, 10));
    const days = [today, today + side * 24 * HOUR].map((time) => new Date(time).toISOString().slice(0, 10));
    const day = date ?? days.find((day) => side * (on(day) - near) >= 0);
    const time = day ? on(day) : NaN;
    return Number.isFinite(time) && wallTime(time, zone) === `${day} ${clock}` ? time : NaN;
}
