// The smoke graph of a host, a group or a zone: its range, its availability, and the link to its numbers.

import { go } from './address.js';
import { Problem, ask } from './api.js';
import { choice, withParameters } from './choices.js';
import { plot } from './smoke-plot.js';
import { duration, element, number } from './text.js';

/** The ranges that are offered. */
const RANGES = { '1h': 'hour', '3h': '3 hours', '24h': 'day', '7d': 'week', '30d': 'month', '365d': 'year' };
const USUAL_RANGE = '3h';

const PERIODS = { 1: 'day', 30: 'month', 365: 'year' };

/** A graph is loaded again after so many ms. */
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
    return { group, target, label, since: since || (until ? '' : USUAL_RANGE), until };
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
    if (JSON.stringify(last?.parameters) !== JSON.stringify(parameters) || Date.now() - last.at > FRESH) {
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

/**
 * Returns what changes whenever the section of a graph does.
 * @param {?Smoke} smoke
 * @returns {string}
 */
export function smokeSignature(smoke) {
    return JSON.stringify([smoke?.parameters, smoke?.report?.steps.at(-1), smoke?.report?.incidents, smoke?.report?.shard, smoke?.report?.observers, smoke?.problem, innerWidth]);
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
    const title = element('h2', {}, report && !parameters.target ? `Delay and loss of ${report.scope}` : 'Delay and loss');
    const section = (...children) => element('section', { className: 'smoke' }, ...children, ...shardNotes(report, parameters));
    if (report?.missing && !report.availability.some((period) => period.observed_seconds > 0)) {
        return section(title, element('p', { className: 'note' }, `No graph: ${report.missing}.`));
    }
    const head = element('div', { className: 'smoke-head' }, title, ranges(parameters));
    if (problem || report.steps.length === 0) {
        return section(head, element('p', { className: 'note' }, problem ?? report.damage ?? 'Nothing was recorded in this time. A step is added each minute.'));
    }
    const zoom = (since, until) => go(withParameters({ since: since.toISOString(), until: until.toISOString(), skip: '' }));
    const damage = report.damage ? [element('p', { className: 'note' }, `${report.damage}.`)] : [];
    return section(head, plot(report, width, zoom), availability(report.availability), ...damage);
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
 * @param {Record<string, string>} parameters
 * @returns {HTMLElement}
 */
function ranges(parameters) {
    const link = ([since, name]) => choice(withParameters({ since, until: '', skip: '' }), name, since === parameters.since && !parameters.until);
    const numbers = new URL(`api/v1/latency?${new URLSearchParams({ ...parameters, format: 'csv' })}`, document.baseURI);
    const csv = element('a', { href: numbers, download: 'latency.csv' }, 'CSV');
    return element('nav', { className: 'choices', ariaLabel: 'Range of the graph' }, ...Object.entries(RANGES).map(link), csv);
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
