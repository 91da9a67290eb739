// The network's part of a report: its graphs, and for one site what a carrier asks for.

import { go } from './address.js';
import { withParameters } from './choices.js';
import { csvLink, fitted } from './smoke.js';
import { hasMeasurements, plot, recordedMillis, smallPlot } from './smoke-plot.js';
import { list } from './table.js';
import { duration, element, number } from './text.js';
import { LOCAL_ZONE } from './time-zone.js';
import { selectorOfZone } from './zones.js';

/** The width for which a small graph is drawn, in pixels. It is scaled to fit the screen or the paper. */
const SMALL_WIDTH = 380;

/** @typedef {import('./smoke-plot.js').Step & { unreachable?: number }} Step */
/** @typedef {{ sources: string[], destinations: string[], addresses: number }} Endpoints */
/** @typedef {{ scope: string, labels: string[][], requests: boolean, rtt_median_seconds: ?number, rtt_p95_seconds: ?number, loss: ?number, observed_seconds: number,
 *     pings_sent: ?number, pings_lost: ?number, unreachable: ?number, endpoints?: Endpoints }} Quality */
/** @typedef {Quality & { since: string, until: string, step_seconds: number, steps: Step[] }} Graph */

export const QUALITY_COLUMNS = ['Scope', 'Median', 'p95', 'Loss', 'Pings sent', 'Pings lost', 'Measured for'];

/**
 * Returns the cells of `QUALITY_COLUMNS`.
 * @param {Quality} row
 * @returns {string[]}
 */
export function quality({ scope, requests, rtt_median_seconds: median, rtt_p95_seconds: p95, loss, pings_sent: sent, pings_lost: lost, observed_seconds: observed }) {
    const delays = [median, p95].map((seconds) => (seconds === null ? '–' : recordedMillis(seconds)));
    const counts = [sent, lost].map((count) => (count === null ? '–' : number(count)));
    return [requests ? `${scope} (HTTP or TLS)` : scope, ...delays, lossPercent(loss), ...counts, duration(observed)];
}

/** @type {(fraction: ?number) => string} */
const lossPercent = (fraction) => (fraction === null ? '–' : `${(100 * fraction).toFixed(3)} %`);

/**
 * Pings to dead hosts are not counted, so the loss alone would hide a cut link.
 * @param {Quality} site
 * @param {string} probes
 * @returns {(string | HTMLElement)[]}
 */
function headline({ loss, pings_sent: sent, pings_lost: lost, unreachable }, probes) {
    /** @type {(fraction: ?number) => HTMLElement} */
    const figure = (fraction) => element('b', {}, lossPercent(fraction));
    if (sent === null || lost === null) {
        return [figure(loss), ` of ${probes} to reachable hosts lost`];
    }
    const outage = [' unreachable for ', figure(unreachable), ' of the time'];
    if (sent === 0) {
        return ['Hosts were', ...outage];
    }
    return [figure(lost / sent), ` of ${probes} lost: ${number(lost)} of ${number(sent)} sent`, ...(unreachable ? ['; the average host was', ...outage] : [])];
}

/**
 * Returns the headline and the figures of a report about one site.
 * @param {Quality} site
 * @param {?string} monitor
 * @param {string} period
 * @returns {HTMLElement[]}
 */
export function siteFigures(site, monitor, period) {
    const { pings_sent: sent, pings_lost: lost, endpoints } = site;
    const [, median, p95, , , , measured] = quality(site);
    const probes = site.requests ? 'probes' : 'pings';
    const sources = endpoints?.sources.join(', ');
    const many = endpoints && endpoints.addresses > 1 ? `${number(endpoints.addresses)} addresses in ` : '';
    const counted = sent !== null && lost !== null;
    return [
        element('p', { className: 'verdict' }, ...headline(site, probes)),
        list([
            ['Period', period],
            ['Measured for', measured],
            ['From', sources && monitor ? `${sources} (${monitor})` : sources || monitor],
            ['To', many + (endpoints?.destinations.join(', ') ?? '')],
            ['Round trip', `median ${median}, 95th percentile ${p95}`],
            ['Not counted', counted ? `Retries and other extra ${probes}, and ${probes} to hosts that were unreachable or in maintenance` : `The history has no numbers of ${probes} for a part of this period`],
        ]),
    ];
}

/**
 * Replaces the downtime of each step, which includes failed services, by the time in which hosts
 * did not reply. Older steps lack that figure, and keep their downtime.
 * @param {Graph} graph
 * @returns {Graph}
 */
function withoutServices(graph) {
    const steps = graph.steps.map((step) => ({ ...step, down: step.unreachable ?? step.down }));
    return { ...graph, steps };
}

/** @type {(graph: Graph) => boolean} Whether a report's graph would show anything. */
export const isDrawable = (graph) => hasMeasurements(withoutServices(graph));

/**
 * @param {Graph[]} graphs
 * @param {string} timeZone
 * @returns {string}
 */
function graphNotes(graphs, timeZone) {
    const hasOlderOutage = graphs.some(({ steps }) => steps.some((step) => step.unreachable === undefined && step.down > 0));
    const notes = [hasOlderOutage && 'In older steps, “unreachable” includes failed services.', timeZone !== LOCAL_ZONE && `The graphs' times are in ${LOCAL_ZONE}.`];
    return notes.filter(Boolean).join(' ');
}

/**
 * Returns the section with the graph of a report's only site or group.
 * @param {Graph} graph
 * @param {object[]} incidents Those of the network.
 * @param {string} timeZone
 * @param {number} width
 * @returns {HTMLElement}
 */
export function largeGraph(graph, incidents, timeZone, width) {
    const { labels } = graph;
    const subject = labels[0][0] === 'group' ? { group: labels[0][1] } : { label: selectorOfZone(labels) };
    /** @type {(from: Date, to: Date) => void} */
    const zoom = (from, to) => go(withParameters({ since: from.toISOString(), until: to.toISOString(), period: '' }));
    // The report has its own figures.
    const caption = `Round-trip times above, loss below, in steps of ${duration(graph.step_seconds)}`;
    const head = [element('h2', {}, `Delay and loss of ${quality(graph)[0]}`), csvLink(subject, graph, 'This graph as CSV')];
    return element(
        'section',
        { className: 'smoke wide' },
        element('div', { className: 'smoke-head' }, ...head),
        plot({ ...fitted(withoutServices(graph), [graph]), incidents }, width, zoom, { downName: 'unreachable', caption }),
        element('p', { className: 'note' }, graphNotes([graph], timeZone)),
    );
}

/**
 * Returns the section with the graphs of the worst scopes.
 * @param {Graph[]} worst
 * @param {number} count How many scopes the report has.
 * @param {string} timeZone
 * @returns {HTMLElement}
 */
export function smallGraphs(worst, count, timeZone) {
    /** @type {(graph: Graph) => HTMLElement} */
    const card = (graph) => {
        const [name, median, p95, loss] = quality(graph);
        const figures = element('span', { className: 'figures' }, `median ${median} · p95 ${p95} · loss ${loss}`);
        return element('li', {}, element('b', {}, name), figures, smallPlot(fitted(withoutServices(graph), worst), SMALL_WIDTH));
    };
    const keys = Object.entries({ median: 'median', inner: 'half of the replies', outer: '90 %', loss: 'loss', down: 'unreachable' });
    const legend = keys.map(([name, text]) => element('span', { className: `state ${name}` }, text));
    return element(
        'section',
        { className: 'smoke', hidden: worst.length === 0 },
        element('h2', {}, worst.length < count ? `Delay and loss over time: the worst ${worst.length} of ${number(count)}` : 'Delay and loss over time, worst first'),
        element('ol', { className: 'graphs' }, ...worst.map(card)),
        element('p', { className: 'choices' }, ...legend, graphNotes(worst, timeZone)),
    );
}
