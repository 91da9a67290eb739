// The smoke graph of a host, a group or a zone: its range, its availability, and the link to its numbers.

import { go } from './address.js';
import { Problem, ask } from './api.js';
import { withParameters } from './choices.js';
import { STEPS, describeFigures, hasMeasurements, plot } from './smoke-plot.js';
import { duration, element, number } from './text.js';
import { rangeChoices, usualRange, withRange } from './time-range.js';

const PERIODS = { 1: 'day', 30: 'month', 365: 'year' };

/** A graph has room for at least so many steps. */
const MIN_STEPS = 4;

/** A graph is loaded again after so many ms, or sooner if its steps are shorter. */
const FRESH = 20_000;

/** @typedef {{ group?: string, target?: string, label?: string, since?: string, until?: string }} View */
/** @typedef {{ parameters: object, at: number, report?: object, problem?: string }} Smoke */

/** @type {Map<string, Smoke>} The last answer of each path. */
const answers = new Map();

/**
 * Asks for the history of a view; `null` if the view is about no host, group or zone.
 * @param {View} view
 * @returns {Promise<?Smoke>}
 */
export async function askSmoke(view) {
    return Boolean(view.group) === Boolean(view.label) ? null : askHistory('latency', historyParameters(view));
}

/**
 * Returns the parameters that select the hosts and the time of a view.
 * @param {View} view
 * @returns {View}
 */
export function historyParameters({ group, target, label, since, until }) {
    return { group, target, label, since: since || (until ? '' : usualRange()), until };
}

/**
 * Asks a path of the history, unless its last answer is still fresh.
 * @param {string} path
 * @param {Record<string, string | undefined>} all
 * @returns {Promise<Smoke>}
 */
export async function askHistory(path, all) {
    const parameters = Object.fromEntries(Object.entries(all).filter(([, value]) => value));
    const last = answers.get(path);
    const fresh = Math.min(FRESH, 500 * (last?.report?.step_seconds ?? Infinity));
    if (JSON.stringify(last?.parameters) !== JSON.stringify(parameters) || Date.now() - last.at > fresh) {
        const answer = await ask(path, parameters).then(
            (report) => ({ report }),
            (problem) => {
                // The rest of the page works without the disk.
                if (!(problem instanceof Problem)) {
                    throw problem;
                }
                return { problem: problem.message };
            },
        );
        answers.set(path, { parameters, at: Date.now(), ...answer });
    }
    return answers.get(path);
}

/** @returns {boolean} Whether the reader has chosen the time of the graphs. */
export function isRangeChosen() {
    return /[?&](since|until)=/.test(location.search);
}

/**
 * Returns whether hosts were judged in the time of a graph. With `pings: off`, they have an uptime
 * but no measurements.
 * @param {{ steps: { observed: number }[] }} graph
 * @returns {boolean}
 */
export function isObserved({ steps }) {
    return steps.some((step) => step.observed > 0);
}

/**
 * @param {{ steps: { observed: number }[] }[]} graphs
 * @returns {string} Why none of them is drawn.
 */
export function noGraphNote(graphs) {
    if (graphs.some(isObserved)) {
        return 'No pings were measured in this time.';
    }
    return isRangeChosen() ? 'Nothing was recorded in this time.' : 'No history yet. The graphs get a new point each minute.';
}

/**
 * Lets a report begin with the first step of its graphs, unless the reader has chosen a range. A
 * new monitor's few minutes would otherwise be a sliver.
 * @template {{ since: string, until: string, step_seconds: number }} Report
 * @param {Report} report
 * @param {{ steps: { time: string }[] }[]} graphs
 * @returns {Report}
 */
export function fitted(report, graphs) {
    const firsts = graphs.flatMap(({ steps }) => (steps.length > 0 ? Date.parse(steps[0].time) : []));
    const first = Math.min(...firsts, Date.parse(report.until) - MIN_STEPS * 1e3 * report.step_seconds);
    return isRangeChosen() || first <= Date.parse(report.since) ? report : { ...report, since: new Date(first).toISOString() };
}

/**
 * Returns what changes whenever the section of a graph does.
 * @param {?Smoke} smoke
 * @returns {string}
 */
export function smokeSignature(smoke) {
    return JSON.stringify([location.search, smoke?.parameters, smoke?.report?.steps[0], smoke?.report?.steps.at(-1), smoke?.report?.incidents, smoke?.report?.missing, smoke?.report?.notices, smoke?.report?.shard, smoke?.report?.observers, smoke?.problem, innerWidth]);
}

/**
 * Returns the section with a graph, for a parent of this width.
 * @param {?Smoke} smoke
 * @param {number} width
 * @returns {HTMLElement}
 */
export function smokeSection(smoke, width) {
    const { parameters, report, problem } = smoke ?? {};
    if (!smoke || report?.scope === null) {
        return element('div', { hidden: true });
    }
    const title = element('h2', {}, report && !parameters.target ? `Delay and loss of ${report.scope}${report.requests ? ' (HTTP or TLS)' : ''}` : 'Delay and loss');
    const section = (...children) => element('section', { className: 'smoke' }, ...children, ...shardNotes(report, parameters));
    if (report?.missing && !report.availability.some((period) => period.observed_seconds > 0)) {
        return section(title, element('p', { className: 'note' }, `No graph: ${report.missing}.`));
    }
    const note = (text) => element('p', { className: 'note' }, text);
    const notices = [report?.missing && `No longer recorded: ${report.missing}`, report?.damage, ...(report?.notices ?? []).map((text) => `Note: ${text}`)];
    const notes = notices.filter(Boolean).map((text) => note(`${text}.`));
    const head = element('div', { className: 'smoke-head' }, title, rangeChoices(parameters, ...(report?.steps.length > 0 ? [csvLink(parameters, report, 'CSV')] : [])));
    if (problem) {
        return section(head, note(problem));
    }
    if (!hasMeasurements(report)) {
        const hasAvailability = report.availability.some((period) => period.observed_seconds > 0);
        return section(head, ...(notes.length > 0 ? notes : [note(noGraphNote([report]))]), hasAvailability ? availability(report.availability) : null);
    }
    const zoom = (since, until) => go(withRange({ since: since.toISOString(), until: until.toISOString() }));
    return section(head, plot(fitted(report, [report]), width, zoom, { caption: describeFigures(report) }), availability(report.availability), ...notes);
}

/**
 * Returns the notes for a sharded cluster: which part of a group or zone the graph shows, and which monitors have a host's graph.
 * @param {{ shard?: { hosts: number, of: number }, observers: { monitor: string, url: ?string }[] } | undefined} report
 * @param {View} view
 * @returns {HTMLElement[]}
 */
function shardNotes(report, { group, target }) {
    const note = (...children) => [element('p', { className: 'note' }, ...children)];
    if (report?.shard) {
        const { hosts, of } = report.shard;
        return note(`This monitor probes ${number(hosts)} of these ${number(of)} hosts. The graph and its availability cover only that part.`);
    }
    const path = ['targets', group, target].map(encodeURIComponent).join('/');
    const links = (report?.observers ?? []).map(({ monitor, url }) => (url ? element('a', { href: `${url}/${path}` }, monitor) : monitor));
    return links.length ? note('See its graph on ', ...links.flatMap((link) => [' or ', link]).slice(1), '.') : [];
}

/**
 * Returns a link to the steps of a graph. It has the times of the graph, however much later it is followed.
 * @param {View} subject
 * @param {{ since: string, until: string, step_seconds: number, steps: { time: string }[] }} graph
 * @param {string} text
 * @returns {HTMLElement}
 */
export function csvLink(subject, { since, until, step_seconds: seconds, steps }, text) {
    const end = new Date(Math.min(Date.parse(until), Date.parse(steps.at(-1).time) + 1e3 * seconds)).toISOString();
    const href = withParameters({ ...subject, since, until: end, step: STEPS[seconds]?.name, format: 'csv' }, new URL('api/v1/latency', document.baseURI));
    return element('a', { href, download: csvName('latency', since, end) }, text);
}

/**
 * Returns a name such as `latency-20260131T0300Z-20260131T0400Z.csv`.
 * @param {string} content
 * @param {string[]} times
 * @returns {string}
 */
export function csvName(content, ...times) {
    return `${[content, ...times.map((time) => `${time.slice(0, 16).replace(/[-:]/g, '')}Z`)].join('-')}.csv`;
}

/**
 * @param {{ days: number, availability: ?number, observed_seconds: number }[]} periods
 * @returns {HTMLElement}
 */
function availability(periods) {
    const text = ({ days, availability: fraction, observed_seconds: observed }) => {
        const scale = fraction > 0.999 ? 1e3 : 1e2;
        const percent = fraction === null ? 'unknown' : `${Math.floor(100 * fraction * scale) / scale} %`;
        const isPartial = fraction !== null && observed < 0.9 * days * 86_400;
        return element('span', {}, `${PERIODS[days]} `, element('b', {}, percent), isPartial ? ` (${duration(observed)} observed)` : '');
    };
    return element('p', { className: 'choices' }, 'Available in the last', ...periods.map(text));
}
