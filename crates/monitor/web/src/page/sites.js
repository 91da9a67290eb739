// The graphs of the front screen: a row for each site, or without sites for each group or host.

import { addressOf, keepRange } from './address.js';
import { choice, withParameters } from './choices.js';
import { drawPart } from './failures.js';
import { lossText } from './measures.js';
import { stateOfRow } from './site-state.js';
import { askHistory, fitted, historyParameters, isObserved, isRangeChosen, noGraphNote } from './smoke.js';
import { gridSignature, pages } from './smoke-grid.js';
import { hasMeasurements, recordedMillis, smallPlot } from './smoke-plot.js';
import { stateMark } from './states.js';
import { element, number, update } from './text.js';
import { markedTime, rangeChoices } from './time-range.js';
import { wallTime } from './time-zone.js';
import { uptimeText } from './uptime.js';
import { selectorOfZone } from './zones.js';

/** @typedef {import('./smoke-grid.js').Graph} Graph */
/** @typedef {import('./smoke-grid.js').Overview & { recorded: boolean, count: number }} Report */
/** @typedef {{ parameters: Record<string, string>, at: number, report?: Report, problem?: string }} Answer */

/** How many rows an answer has. */
const ROWS = 6;

const ORDERS = { troubled: 'worst first', changed: 'delay changed', slowest: 'slowest first' };

/** How long the rest of the page waits for the graphs, ms. */
const PATIENCE = 500;

const parent = /** @type {HTMLElement} */ (document.querySelector('#sites'));

/** @typedef {{ view: object, answer: ?Answer, pending: ?Promise<void>, draw?: () => void }} Request */

/** @type {Request} */
let request = { view: {}, answer: null, pending: null };

/**
 * Asks for the rows, if the view is the whole fleet. A slow disk must not hold up the news of an
 * outage, so a late answer is drawn when it arrives.
 * @param {Record<string, string>} view
 */
export async function askSites(view) {
    const { group, label, state, text, maintenance, sort, order, skip, isWall } = view;
    if (group || label || state || text || maintenance || sort || isWall) {
        request = { view, answer: null, pending: null };
        return;
    }
    /** @type {Request} */
    const own = (request = request.view === view ? request : { view, answer: null, pending: null });
    own.pending ??= askHistory('latency/fleet', { ...historyParameters(view), order, skip })
        .catch(() => ({ parameters: {}, problem: 'the monitor did not send them in time' }))
        .then((answer) => {
            Object.assign(own, { answer, pending: null });
            request.draw?.();
        });
    await Promise.race([own.pending, new Promise((resolve) => setTimeout(resolve, PATIENCE))]);
}

/**
 * Shows the rows.
 * @param {import('./site-state.js').Present} present
 */
export function showSites(present) {
    request.draw = () => drawPart('the graphs', () => draw(present));
    request.draw();
}

/** @type {typeof showSites} */
function draw(present) {
    const { answer, pending } = request;
    // The rows of the last range stay until the next ones arrive, so that the page does not jump.
    parent.ariaBusy = String(Boolean(pending && !answer));
    if (pending && !answer) {
        return;
    }
    const isShown = answer && answer.report?.recorded !== false && !isTooEarly(answer);
    update(parent, isShown ? [[gridSignature(answer), () => section(answer)]] : []);
    if (!answer?.report) {
        return;
    }
    const report = fitted(answer.report, answer.report.graphs);
    const graphs = inOrder(report);
    parent.querySelectorAll('.faults').forEach((list, at) => {
        const { isDead, faults } = stateOfRow(graphs[at], present);
        list.closest('li')?.classList.toggle('outage', isDead);
        update(list, faults.map(([state, text], place) => [place + text, () => stateMark(state, text)]));
    });
    // Only the style sheet knows how wide a graph is. A hidden one has no width.
    parent.querySelectorAll('.site-plot').forEach((link, at) => {
        const width = link.clientWidth;
        update(link, width > 0 ? [[width, () => smallPlot({ ...report, steps: graphs[at].steps }, width)]] : []);
    });
}

/**
 * Returns whether the rows are hosts that have no history yet. Their list shows the recent pings.
 * @param {Answer} answer
 * @returns {boolean}
 */
function isTooEarly({ report }) {
    return !isRangeChosen() && Boolean(report?.graphs.every((graph) => graph.target && !hasMeasurements(graph)));
}

/**
 * Rows that fit on one page keep their places.
 * @param {Report} report
 * @returns {Graph[]}
 */
function inOrder({ graphs, count }) {
    return count > ROWS ? graphs : graphs.toSorted((one, other) => nameOf(one).localeCompare(nameOf(other), 'en', { numeric: true }));
}

/** @type {(graph: Graph) => string} */
const nameOf = ({ target, group, zone }) => target ?? group ?? zone[0][1];

/** @type {(graph: Graph) => URL} */
const addressOfGraph = ({ group, target, zone }) => keepRange(addressOf(/** @type {any} */ ({ group, target, label: selectorOfZone(zone) })));

/**
 * @param {Answer} answer
 * @returns {HTMLElement}
 */
function section({ parameters, report, problem }) {
    const first = report?.graphs.find(({ zone }) => zone.length > 0) ?? report?.graphs[0];
    const kind = first ? ` by ${first.zone[0]?.[0] ?? (first.target ? 'host' : 'group')}` : '';
    const head = element('div', { className: 'smoke-head' }, element('h2', {}, `Delay and loss${kind}`), rangeChoices(parameters));
    const notes = [
        problem && `No graphs: ${problem}.`,
        report && !report.graphs.some(hasMeasurements) && noGraphNote(report.graphs),
        report && report.ranked < report.count && `Of ${number(report.count)}, only the ${number(report.ranked)} that were worst at the end of this time were ranked.`,
        report?.damage && `${report.damage}.`,
    ];
    return element(
        'section',
        { className: 'smoke' },
        head,
        report ? element('ol', { className: 'sites' }, ...inOrder(report).map((graph) => row(graph, report))) : null,
        report && (report.count > ROWS || parameters.skip) ? foot(report, parameters) : null,
        ...notes.filter(Boolean).map((text) => element('p', { className: 'note' }, text)),
    );
}

/**
 * @param {Report} report
 * @param {Record<string, string>} parameters
 * @returns {HTMLElement}
 */
function foot(report, { order: chosen = 'troubled', skip = '0' }) {
    const orders = Object.entries(ORDERS).map(([order, name]) => choice(withParameters({ order, skip: '' }), name, order === chosen));
    const choices = element('nav', { className: 'choices', ariaLabel: 'Order of the graphs' }, ...orders);
    return element('div', { className: 'smoke-head' }, pages(report, Number(skip), ROWS), choices);
}

/**
 * Returns a row without its graph and its faults.
 * @param {Graph} graph
 * @param {Report} report
 * @returns {HTMLElement}
 */
function row(graph, report) {
    const href = addressOfGraph(graph);
    const kind = graph.group && report.graphs.some(({ zone }) => zone.length > 0) ? 'group ' : '';
    const name = [element('a', { href }, kind + nameOf(graph)), graph.requests ? element('span', {}, 'HTTP or TLS') : null, element('span', { className: 'faults' })];
    const isDrawn = hasMeasurements(graph);
    const hasFigures = isDrawn || isObserved(graph);
    return element(
        'li',
        { className: hasFigures ? '' : 'undrawn' },
        element('div', { className: 'site-figures' }, element('div', { className: 'site-name' }, ...name), hasFigures ? figures(graph, report) : null),
        element('a', { className: 'site-plot', href, hidden: !isDrawn, ariaHidden: true, tabIndex: -1 }),
    );
}

/**
 * Returns a table of delay, loss and uptime: at one moment, and in the whole graph.
 * @param {Graph} graph
 * @param {Report} report
 * @returns {HTMLElement}
 */
function figures(graph, report) {
    const [one, all] = [moment(graph, report), overall(graph)];
    /** @type {(scope: string, text: string) => HTMLElement} */
    const header = (scope, text) => element('th', { scope }, text);
    const rows = ['delay', 'loss', 'uptime'].map((name, at) =>
        element('tr', {}, header('row', name), element('td', {}, one[at + 1] ?? '–'), element('td', {}, all[at + 1])));
    return element('table', {}, element('tr', {}, element('td'), header('col', one[0]), header('col', all[0])), ...(hasMeasurements(graph) ? rows : rows.slice(-1)));
}

/**
 * Returns the title and the figures of the time that the reader has typed, or else of the last step.
 * @param {Graph} graph
 * @param {Report} report
 * @returns {string[]}
 */
function moment({ steps }, { step_seconds: seconds, until }) {
    const marked = markedTime();
    const step = steps.findLast(({ time }) => !marked || (Date.parse(time) <= marked && marked < Date.parse(time) + 1e3 * seconds));
    if (!step) {
        return [`at ${wallTime(marked).slice(-5)}`];
    }
    const time = wallTime(Date.parse(step.time)).replace(wallTime(Date.parse(until)).slice(0, 11), '');
    return [
        `${seconds > 60 ? 'from' : 'at'} ${time}`,
        step.rtt_seconds ? recordedMillis(step.rtt_seconds[2]) : step.maintenance && !step.down ? 'maintenance' : 'no reply',
        lossText(step.loss) || '–',
        step.observed > 0 ? uptimeText(1 - step.down) : '–',
    ];
}

/**
 * Returns the title and the figures of the whole range.
 * @param {Graph} graph
 * @returns {string[]}
 */
function overall({ steps, loss, down, lowest_median_seconds: lowest, highest_median_seconds: highest }) {
    const [low, high] = [lowest, highest].map((seconds) => recordedMillis(seconds ?? 0));
    return [
        'whole graph',
        highest === null ? 'no reply' : low === high ? low : `${low.replace(' ms', '')} to ${high}`,
        highest === null ? '–' : lossText(loss),
        isObserved({ steps }) ? uptimeText(1 - down) : '–',
    ];
}
