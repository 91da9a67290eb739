// The overview of a group or zone: a small smoke graph for each of its hosts or zones, the worst first.

import { addressOf, keepRange } from './address.js';
import { choice, withParameters } from './choices.js';
import { askHistory, fitted, historyParameters } from './smoke.js';
import { hasMeasurements, percent, recordedMillis, smallPlot } from './smoke-plot.js';
import { element, number } from './text.js';
import { selectorOfZone } from './zones.js';

/** How many graphs an answer has. */
const GRAPHS = 24;

/** The least width of a graph, and the gap between two, in pixels. A phone has room for two. */
const WIDTH = { usual: 230, phone: 140 };
const GAP = 16;

const ORDERS = { worst: 'worst first', changed: 'delay changed', slowest: 'slowest first' };

/** @typedef {import('./smoke-plot.js').Figures & { group: ?string, target: ?string, zone: string[][], requests: boolean,
 *     steps: import('./smoke-plot.js').Step[] }} Graph */
/** @typedef {{ of: 'hosts' | 'zones', hosts: number, zones: number, ranked: number, damage: ?string, since: string, until: string,
 *     step_seconds: number, graphs: Graph[] }} Overview */
/** @typedef {{ parameters: Record<string, string>, at: number, report?: Overview, problem?: string }} Grid */

/**
 * Asks for the overview of a view; `null` for the whole fleet, and while the reader looks for hosts in the list below it.
 * @param {Record<string, string>} view
 * @returns {Promise<?Grid>}
 */
export async function askGrid(view) {
    const { group, label, of, order, skip, state, text, maintenance } = view;
    if (!(group || label) || state || text || maintenance) {
        return null;
    }
    return askHistory('latency/overview', { ...historyParameters(view), of, order, skip });
}

/**
 * Returns what changes whenever the section of an overview does.
 * @param {?Grid} grid
 * @returns {string}
 */
export function gridSignature(grid) {
    const graphs = grid?.report?.graphs.map(({ steps, ...graph }) => [graph, steps.at(-1)]);
    return JSON.stringify([location.search, grid?.parameters, grid?.problem, grid?.report?.ranked, graphs, innerWidth]);
}

/**
 * Returns the section with the graphs, for a parent of this width.
 * @param {?Grid} grid
 * @param {number} width
 * @returns {HTMLElement}
 */
export function gridSection(grid, width) {
    const { parameters, report, problem } = grid ?? {};
    const section = (...children) => element('section', { className: 'smoke' }, ...children);
    const note = (text) => element('p', { className: 'note' }, text);
    if (problem) {
        return section(note(`No overview: ${problem}.`));
    }
    if (report?.ranked === 0 && parameters.group && !parameters.of) {
        return section(note('No overview: no host of this group has a history of its own on this monitor.'));
    }
    // The choices stay, so that the reader can undo one that leads nowhere.
    if (!report || !(parameters.of || parameters.skip || report.graphs.some(hasMeasurements))) {
        return element('div', { hidden: true });
    }
    const count = Math.max(1, Math.floor((width + GAP) / ((width < 2 * WIDTH.usual + GAP ? WIDTH.phone : WIDTH.usual) + GAP)));
    const cards = report.graphs.map((graph) => card(graph, fitted(report, report.graphs), (width + GAP) / count - GAP));
    const list = element('ol', { className: 'graphs' }, ...cards);
    Object.assign(list.style, { gridTemplateColumns: `repeat(${count}, minmax(0, 1fr))`, gap: `${GAP}px` });
    const head = element('div', { className: 'smoke-head' }, element('h2', {}, `By ${report.of === 'hosts' ? 'host' : 'zone'}`), choices(report, parameters));
    return section(head, list, pages(report, Number(parameters.skip ?? 0), GRAPHS), ...notes(report, parameters).map(note));
}

/**
 * Returns a graph with its name and its figures. It leads to the large graph of the same time.
 * @param {Graph} graph
 * @param {Overview} report
 * @param {number} width
 * @returns {HTMLElement}
 */
function card(graph, report, width) {
    const { group, target, zone, steps } = graph;
    const href = keepRange(addressOf(target ? { group, target } : { label: selectorOfZone(zone) }));
    const name = target ?? zone.map(([, value]) => value).join(' ');
    const title = element('b', { title: target ? `${group}/${target}` : name }, name);
    return element('li', {}, element('a', { href }, title, figures(graph), hasMeasurements(graph) ? smallPlot({ ...report, steps }, width) : null));
}

/**
 * @param {Graph} graph
 * @returns {HTMLElement}
 */
function figures({ requests, down, loss, highest_median_seconds: highest, steps }) {
    const parts = [
        down > 0 && element('span', { className: 'state down' }, `down ${percent(down)}`),
        loss >= 0.001 && element('span', { className: 'state loss' }, `loss ${percent(loss)}`),
        highest !== null && element('span', {}, `median up to ${recordedMillis(highest)}`),
        requests && element('span', {}, 'HTTP or TLS'),
        steps.length === 0 && element('span', {}, 'nothing recorded'),
    ];
    return element('span', { className: 'figures' }, ...parts.filter(Boolean));
}

/**
 * @param {Overview} report
 * @param {Record<string, string>} parameters
 * @returns {HTMLElement}
 */
function choices(report, { order: chosen = 'worst' }) {
    const kind = (of) => choice(withParameters({ of, skip: '' }), of, of === report.of);
    const order = ([order, name]) => choice(withParameters({ order, skip: '' }), name, order === chosen);
    const kinds = report.of === 'zones' || report.zones > 1 ? [kind('zones'), kind('hosts'), '·'] : [];
    return element('nav', { className: 'choices', ariaLabel: 'Content and order of the graphs' }, ...kinds, ...Object.entries(ORDERS).map(order));
}

/**
 * Returns the links to the previous and the next graphs.
 * @param {{ ranked: number, graphs: Graph[] }} report
 * @param {number} skip
 * @param {number} size How many graphs a page has.
 * @returns {HTMLElement}
 */
export function pages({ ranked, graphs }, skip, size) {
    const link = (name, first) => {
        const created = choice(withParameters({ skip: first > 0 ? String(first) : '' }), name, false);
        created.addEventListener('click', () => document.querySelector(':is(#sites, #graphs):has(section)').scrollIntoView());
        return created;
    };
    const last = skip + graphs.length;
    const parts = [
        graphs.length > 0 && graphs.length < ranked && `${number(skip + 1)} to ${number(last)} of ${number(ranked)}`,
        skip > 0 && link('previous', Math.min(skip, ranked) - size),
        last < ranked && link('next', last),
    ];
    return element('nav', { className: 'choices', ariaLabel: 'Further graphs' }, ...parts.filter(Boolean));
}

/**
 * Returns what the reader must know about the selection.
 * @param {Overview} report
 * @param {Record<string, string>} parameters
 * @returns {string[]}
 */
function notes(report, { group }) {
    const { of, ranked, damage } = report;
    return [
        report[of] === 0 && (of === 'hosts' ? 'None of these hosts has a history of its own on this monitor.' : 'These hosts are in no zone.'),
        ranked < report[of] && `Of ${number(report[of])} ${of}, only the ${number(ranked)} that are worst now were ranked.`,
        of === 'zones' && group && 'The graph of a zone covers all its hosts, also those of other groups.',
        damage && `${damage}.`,
    ].filter(Boolean);
}
