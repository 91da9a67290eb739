// Draws delay and loss over time: the median in the smoke of its spread, and loss and downtime as bars below, with a scale of their own.

import { addressOf } from './address.js';
import { svg } from './chart.js';
import { rttScale } from './smoke-scale.js';
import { element } from './text.js';
import { markedTime } from './time-range.js';
import { summaryIn } from './time-zone.js';

/** Where the parts are, in pixels: the lane of incidents, the round-trip times, the loss, and the labels of the times. */
const LANE = [2, 10];
const RTT = [22, 190];
const LOSS = [208, 258];
const HEIGHT = 278;

/** The same for a small graph. */
const SMALL = { rtt: [8, 58], loss: [62, 78], height: 95 };

/** The room between a label and its axis, in pixels. */
const PADDING = 6;

/** Measures labels, in the font that the style sheet gives them. */
const RULER = Object.assign(new OffscreenCanvas(1, 1).getContext('2d'), { font: '11px system-ui, sans-serif' });

/** The distances between the labels of the time axis, in minutes. */
const TICKS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1_440, 2_880, 10_080, 43_200, 86_400, 129_600];

const CLOCK = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const DATE = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' });

/** @typedef {{ time: string, rtt_seconds: ?number[], loss: ?number, down: number, observed: number, maintenance: boolean }} Step */
/** @typedef {{ figure_step_seconds: number, median_seconds: ?number, lowest_median_seconds: ?number, highest_median_seconds: ?number, loss: number,
 *     highest_loss: number, down: number }} Figures What the monitor says about a whole graph. */

/** @type {Record<number, { name: string, text: string }>} What the API and people call the steps, by their seconds. */
export const STEPS = {
    60: { name: '1m', text: 'minute' },
    900: { name: '15m', text: '15 minutes' },
    3_600: { name: '1h', text: 'hour' },
    43_200: { name: '12h', text: '12 hours' },
};

/** @type {(seconds: number) => string} */
export const millis = (seconds) => `${Number((1e3 * seconds).toPrecision(3))} ms`;

/** The history stores longer round trips as this time, s. */
const MAX_RTT = 4.29;

/** @type {(seconds: number) => string} */
export const recordedMillis = (seconds) => (seconds >= MAX_RTT ? 'at least ' : '') + millis(seconds);

/** @type {(fraction: number) => string} */
export const percent = (fraction) => `${Number((100 * fraction).toPrecision(2))} %`;

/** @type {(text: string) => number} */
const widthOf = (text) => Math.ceil(RULER.measureText(text).width);

/** @type {(edges: number[], values: number[]) => (value: number) => number} */
const scale = ([top, bottom], [least, most]) => (value) => bottom - (bottom - top) * Math.min(1, Math.max(0, (value - least) / (most - least)));

/** @typedef {{ since: number, until: number, left: number, width: number, x: (time: number) => number }} TimeAxis */

/**
 * Returns whether a graph would show anything.
 * @param {{ steps: Step[] }} graph
 * @returns {boolean}
 */
export function hasMeasurements({ steps }) {
    return steps.some((step) => step.rtt_seconds || step.down > 0 || step.maintenance);
}

/**
 * Returns the graph with its legend. `zoom` gets the times that the reader drags across.
 * @param {{ scope: string, since: string, until: string, step_seconds: number, steps: Step[], incidents: object[] }} report
 * @param {number} width
 * @param {(since: Date, until: Date) => void} zoom
 * @param {{ downName?: string, caption?: string }} [words] What the field `down` of the steps is called, and the text above the graph.
 * @returns {HTMLElement}
 */
export function plot(report, width, zoom, { downName = 'down', caption = '' } = {}) {
    const steps = timedSteps(report);
    const [low, high] = rttScale(steps, false);
    // A single host is down or not, so the width of a bar shows its downtime, and needs no scale.
    const isHost = report.scope.startsWith('target=');
    const stacked = isHost ? steps.map((step) => ({ ...step, down: 0 })) : steps;
    const outages = isHost ? steps.filter((step) => step.down > 0).map(({ from, to, down }) => ({ from, to: from + down * (to - from) })) : [];
    const bad = ({ loss, down }) => down + (1 - down) * loss;
    const topLoss = [0.02, 0.1, 0.2, 0.5].find((top) => stacked.every((step) => bad(step) <= top)) ?? 1;
    const [yRtt, yLoss] = [scale(RTT, [low, high]), scale(LOSS, [0, topLoss])];
    const levels = [
        ...[0, 0.25, 0.5, 0.75, 1].map((part) => low + part * (high - low)).map((rtt) => [yRtt(rtt), millis(rtt)]),
        ...[0, 0.5, 1].map((part) => [yLoss(part * topLoss), percent(part * topLoss)]),
    ];
    const axis = timeAxis(report, levels, width);
    const { x } = axis;
    const cursor = svg('rect', { class: 'cursor', y: RTT[0], height: LOSS[1] - RTT[0], width: 0 });
    const drawn = svg(
        'svg',
        { class: 'plot', viewBox: `0 0 ${width} ${HEIGHT}`, role: 'group', 'aria-label': caption },
        boxes('in-maintenance', steps.filter((step) => step.maintenance), x, () => RTT[0], () => LOSS[1]),
        ...levels.flatMap((one) => level(one, axis)),
        ...timeLabels(axis, [RTT, LOSS], HEIGHT),
        ...smoke(stacked, x, yRtt, yLoss, outages),
        ...marker(axis, RTT[0], LOSS[1]),
        cursor,
        ...incidentMarks(report.incidents, x, axis.until),
    );
    const stepAt = (time) => steps.find((step) => step.from <= time && time < step.to);
    const marked = stepAt(markedTime());
    const resting = marked ? describe(marked, downName) : caption;
    const readout = element('p', { className: 'readout' }, resting);
    followPointer(drawn, axis, {
        show: (from, to) => {
            const step = stepAt(to);
            readout.textContent = step ? describe(step, downName) : resting;
            cursor.setAttribute('x', x(to < from ? to : from));
            cursor.setAttribute('width', Number.isNaN(to) ? 0 : Math.max(1, Math.abs(x(to) - x(from))));
        },
        zoom,
    });
    return element('div', {}, readout, drawn, legend(steps, report.incidents, downName));
}

/**
 * Returns a small graph for an overview. All of them have the same scale of loss, a cube root, which shows 1 % as well as 100 %.
 * @param {{ since: string, until: string, step_seconds: number, steps: Step[] }} report
 * @param {number} width
 * @returns {SVGElement}
 */
export function smallPlot(report, width) {
    const steps = timedSteps(report);
    const [low, high] = rttScale(steps, true);
    const [yRtt, yRoot] = [scale(SMALL.rtt, [low, high]), scale(SMALL.loss, [0, 1])];
    const yLoss = (fraction) => yRoot(Math.cbrt(fraction));
    const top = steps.some((step) => step.rtt_seconds) ? millis(high) : '';
    const levels = [[yRtt(high), top], [yRtt(low), top && (low > 0 ? millis(low) : '0')], [yLoss(0), '']];
    // Graphs below each other have the same times at the same places, unless a label is unusually long.
    const axis = timeAxis(report, [...levels, [0, '0.000 ms']], width);
    return svg(
        'svg',
        { class: 'plot', viewBox: `0 0 ${width} ${SMALL.height}`, 'aria-hidden': true },
        boxes('in-maintenance', steps.filter((step) => step.maintenance), axis.x, () => SMALL.rtt[0], () => SMALL.loss[1]),
        ...levels.flatMap((one) => level(one, axis)),
        ...timeLabels(axis, [SMALL.rtt, SMALL.loss], SMALL.height),
        ...smoke(steps, axis.x, yRtt, yLoss),
        ...marker(axis, SMALL.rtt[0], SMALL.loss[1]),
    );
}

/**
 * Returns the axis of times. It begins to the right of the widest label of these levels.
 * @param {{ since: string, until: string }} report
 * @param {[number, string][]} levels
 * @param {number} width
 * @returns {TimeAxis}
 */
function timeAxis(report, levels, width) {
    const [since, until] = [Date.parse(report.since), Date.parse(report.until)];
    const left = Math.max(...levels.map(([, text]) => widthOf(text))) + PADDING + 2;
    const x = (time) => left + (width - left) * Math.min(1, Math.max(0, (time - since) / (until - since)));
    return { since, until, left, width, x };
}

/**
 * Returns the median in its smoke, and the bars of loss and downtime.
 * @param {(Step & { from: number, to: number })[]} steps
 * @param {(time: number) => number} x
 * @param {(seconds: number) => number} yRtt
 * @param {(fraction: number) => number} yLoss
 * @param {{ from: number, to: number }[]} [outages] They take the whole height.
 * @returns {SVGElement[]}
 */
function smoke(steps, x, yRtt, yLoss, outages = []) {
    const answered = steps.filter((step) => step.rtt_seconds);
    const percentile = (at) => (step) => yRtt(step.rtt_seconds[at]);
    const median = answered.map((step, at) => `${answered[at - 1]?.to === step.from ? 'L' : 'M'}${x(step.from)} ${percentile(2)(step)}H${x(step.to)}`);
    return [
        boxes('outer', answered, x, percentile(4), percentile(0)),
        boxes('inner', answered, x, percentile(3), percentile(1)),
        svg('path', { class: 'median', d: median.join('') }),
        boxes('loss', steps.filter((step) => step.loss > 0), x, ({ loss, down }) => yLoss(down + (1 - down) * loss), (step) => yLoss(step.down)),
        boxes('down', [...steps.filter((step) => step.down > 0), ...outages], x, ({ down = 1 }) => yLoss(down), () => yLoss(0)),
    ];
}

/**
 * Returns a box of at least a pixel for each step.
 * @param {string} className
 * @param {(Step & { from: number, to: number })[]} steps
 * @param {(time: number) => number} x
 * @param {(step: Step) => number} top
 * @param {(step: Step) => number} bottom
 * @returns {SVGElement}
 */
function boxes(className, steps, x, top, bottom) {
    const box = (step) => `M${x(step.from)} ${bottom(step)}V${Math.min(top(step), bottom(step) - 1)}H${Math.max(x(step.to), x(step.from) + 1)}V${bottom(step)}z`;
    return svg('path', { class: className, d: steps.map(box).join('') });
}

/**
 * Returns the steps with their times in ms. On a narrow screen they overlap: an average would hide their peaks.
 * @param {{ step_seconds: number, steps: Step[] }} report
 * @returns {(Step & { from: number, to: number })[]}
 */
function timedSteps({ step_seconds: seconds, steps }) {
    return steps.map((step) => ({ ...step, from: Date.parse(step.time), to: Date.parse(step.time) + 1e3 * seconds }));
}

/**
 * Returns a line at the time that the reader has typed, if the graph has that time.
 * @param {TimeAxis} axis
 * @param {number} top
 * @param {number} bottom
 * @returns {SVGElement[]}
 */
function marker({ since, until, x }, top, bottom) {
    const time = markedTime();
    return since <= time && time <= until ? [svg('path', { class: 'marker', d: `M${x(time)} ${top}V${bottom}` })] : [];
}

/**
 * Returns a line of the grid with its label.
 * @param {[number, string]} level Its height and its label.
 * @param {TimeAxis} axis
 * @returns {SVGElement[]}
 */
function level([y, text], { left, width }) {
    return [svg('path', { class: 'grid', d: `M${left} ${y}H${width}` }), svg('text', { x: left - PADDING, y: y + 4, 'text-anchor': 'end' }, text)];
}

/**
 * Returns labels at round times of the reader's zone, with their lines across the parts of a graph. A label that does not fit is left out.
 * @param {TimeAxis} axis
 * @param {number[][]} parts The top and the bottom of the round-trip times and of the loss.
 * @param {number} height
 * @returns {SVGElement[]}
 */
function timeLabels({ since, until, left, width, x }, [rtt, loss], height) {
    // A small graph needs two labels to show its scale, so they are closer there.
    const spacing = widthOf(DATE.format(since)) + (height < HEIGHT && width < 400 ? 1.5 : 5) * PADDING;
    const least = ((until - since) / 60_000 / (width - left)) * spacing;
    const minutes = TICKS.find((tick) => tick >= least) ?? least;
    const time = new Date(since);
    time.setHours(0, 0, 0, 0);
    const months = Math.floor(minutes / 43_200);
    if (months > 0) {
        time.setDate(1);
    }
    const labels = [];
    while (time < until) {
        if (time >= since) {
            const text = (time.getHours() + time.getMinutes() === 0 ? DATE : CLOCK).format(time);
            if (widthOf(text) / 2 < Math.min(x(time), width - x(time))) {
                const line = svg('path', { class: 'grid', d: `M${x(time)} ${rtt[0]}V${rtt[1]}M${x(time)} ${loss[0]}V${loss[1] + 4}` });
                labels.push(line, svg('text', { x: x(time), y: height - 4, 'text-anchor': 'middle' }, text));
            }
        }
        // By the calendar, which knows daylight saving.
        const before = time.getTime();
        time.setMonth(time.getMonth() + months);
        time.setMinutes(time.getMinutes() + (months > 0 ? 0 : minutes));
        time.setTime(Math.max(time, before + 60_000));
    }
    return labels;
}

/**
 * Returns a link for each incident, the critical ones on top.
 * @param {{ id: string, summary: string, severity: string, since: string, until: ?string }[]} incidents
 * @param {(time: number) => number} x
 * @param {number} now
 * @returns {SVGElement[]}
 */
function incidentMarks(incidents, x, now) {
    const mark = (incident) => {
        const [{ id, severity, since, until }, summary] = [incident, summaryIn(incident)];
        const [from, to] = [x(Date.parse(since)), x(until ? Date.parse(until) : now)];
        const width = Math.max(4, to - from);
        const shape = { class: severity === 'critical' ? 'dead' : 'overloaded', x: to - width, y: LANE[0], width, height: LANE[1], rx: 2 };
        const link = svg('a', { href: addressOf({ incident: id }), 'aria-label': summary }, svg('rect', shape), svg('title', {}, summary));
        // The page's own handler expects the `href` of an HTML link.
        link.addEventListener('click', (event) => event.stopPropagation());
        return link;
    };
    return incidents.toSorted((one, other) => (one.severity === 'critical') - (other.severity === 'critical')).map(mark);
}

/**
 * Calls `show` with the times from the press to the pointer, which are `NaN` when it leaves, and `zoom` after a drag.
 * @param {SVGElement} drawn
 * @param {TimeAxis} axis
 * @param {{ show: (from: number, to: number) => void, zoom: (since: Date, until: Date) => void }} handlers
 */
function followPointer(drawn, { since, until, left, width }, { show, zoom }) {
    const timeAt = (part) => since + (until - since) * part;
    const part = ({ clientX }) => {
        const box = drawn.getBoundingClientRect();
        return Math.min(1, Math.max(0, (((clientX - box.left) / box.width) * width - left) / (width - left)));
    };
    let pressed = null;
    drawn.addEventListener('pointerdown', (event) => {
        pressed = part(event);
        show(timeAt(pressed), timeAt(pressed));
    });
    drawn.addEventListener('pointermove', (event) => show(timeAt(pressed ?? part(event)), timeAt(part(event))));
    drawn.addEventListener('pointerleave', ({ pointerType }) => {
        // A finger leaves after each tap, and its figures must stay. If it is still pressed, it scrolls.
        if (pointerType !== 'touch' || pressed !== null) {
            show(timeAt(0), NaN);
        }
        pressed = null;
    });
    drawn.addEventListener('pointerup', (event) => {
        const [from, to] = [Math.min, Math.max].map((end) => end(pressed ?? part(event), part(event)));
        pressed = null;
        // A finger moves a little in every tap.
        if (to - from > (event.pointerType === 'touch' ? 0.04 : 0.01)) {
            const minute = (time, round) => new Date(round(time / 60_000) * 60_000);
            zoom(minute(timeAt(from), Math.floor), minute(timeAt(to), Math.ceil));
        }
    });
}

/**
 * @param {Step & { from: number, to: number }} step
 * @param {string} downName
 * @returns {string}
 */
function describe({ from, to, rtt_seconds: rtt, loss, down, maintenance }, downName) {
    const parts = [
        rtt ? `median ${recordedMillis(rtt[2])}, 90 % between ${millis(rtt[0])} and ${recordedMillis(rtt[4])}` : (!maintenance || down > 0) && 'no reply',
        loss !== null && `loss ${percent(loss)}`,
        down > 0 && `${downName} ${percent(down)} of the time`,
        maintenance && 'maintenance',
    ];
    const end = to - from > 60_000 ? ` to ${CLOCK.format(to)}` : '';
    return `${DATE.format(from)}, ${CLOCK.format(from)}${end}: ${parts.filter(Boolean).join(' · ')}`;
}

/**
 * Returns the figures of a graph in words.
 * @param {Figures} figures
 * @returns {string}
 */
export function describeFigures({ figure_step_seconds: seconds, median_seconds: median, highest_median_seconds: highest, loss, highest_loss: highestLoss }) {
    if (median === null) {
        return 'No reply within the timeout.';
    }
    const step = STEPS[seconds]?.text ?? `${seconds} s`;
    const lost = highestLoss > 0 ? `loss ${percent(loss)}, in the worst ${step} ${percent(highestLoss)}` : 'no loss';
    return `Median ${recordedMillis(median)}, in the worst ${step} ${recordedMillis(highest)} · ${lost}`;
}

/**
 * @param {Step[]} steps
 * @param {object[]} incidents
 * @param {string} downName
 * @returns {HTMLElement}
 */
function legend(steps, incidents, downName) {
    const keys = [
        ['median', 'median'],
        ['inner', 'half of the replies'],
        ['outer', '90 %'],
        ['loss', 'loss'],
        steps.some((step) => step.down > 0) && ['down', downName],
        steps.some((step) => step.maintenance) && ['in-maintenance', 'maintenance'],
    ];
    const key = ([className, text]) => element('span', { className: `state ${className}` }, text);
    const hint = `${incidents.length > 0 ? 'Bars on top are incidents. ' : ''}Drag to zoom.`;
    return element('p', { className: 'choices' }, ...keys.filter(Boolean).map(key), element('span', {}, hint));
}
