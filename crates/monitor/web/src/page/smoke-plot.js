// Draws delay and loss over time: the median in the smoke of its spread, and loss and downtime as bars below, with a scale of their own.

import { addressOf } from './address.js';
import { svg } from './chart.js';
import { element } from './text.js';

/** Where the parts are, in pixels: the lane of incidents, the round-trip times, the loss, and the labels of the times. */
const LANE = [2, 10];
const RTT = [22, 190];
const LOSS = [208, 258];
const HEIGHT = 278;
const LEFT = 56;

/** Steps that are narrower than this are drawn together. */
const COLUMN = 2;

/** The distances between the labels of the time axis, in minutes. */
const TICKS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1_440, 2_880, 10_080, 43_200, 86_400, 129_600];

const CLOCK = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const DATE = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' });

/** @typedef {{ time: string, rtt_seconds: ?number[], loss: ?number, down: number, observed: number, maintenance: boolean }} Step */

/** @type {(seconds: number) => string} */
const millis = (seconds) => `${Number((1e3 * seconds).toPrecision(3))} ms`;

/** @type {(fraction: number) => string} */
const percent = (fraction) => `${Number((100 * fraction).toPrecision(2))} %`;

/**
 * Returns the graph with its legend. `zoom` gets the times that the reader drags across.
 * @param {{ scope: string, since: string, until: string, step_seconds: number, steps: Step[], incidents: object[] }} report
 * @param {number} width
 * @param {(since: Date, until: Date) => void} zoom
 * @returns {HTMLElement}
 */
export function plot(report, width, zoom) {
    const [since, until, length] = [Date.parse(report.since), Date.parse(report.until), 1e3 * report.step_seconds];
    const x = (time) => LEFT + (width - LEFT) * Math.min(1, Math.max(0, (time - since) / (until - since)));
    const steps = columns(report.steps, length, Math.ceil((COLUMN * (until - since)) / length / (width - LEFT)));
    const topRtt = rttScale(steps);
    // A single host is down or not, so its downtime needs no scale.
    const bad = ({ loss, down }) => (report.scope.startsWith('target=') ? loss : down + (1 - down) * loss);
    const topLoss = [0.02, 0.1, 0.2, 0.5].find((top) => steps.every((step) => bad(step) <= top)) ?? 1;
    const scale = ([top, bottom], most) => (value) => bottom - (bottom - top) * Math.min(1, value / most);
    const [yRtt, yLoss] = [scale(RTT, topRtt), scale(LOSS, topLoss)];
    const boxes = (className, wanted, top, bottom) => {
        const box = (step) => `M${x(step.from)} ${bottom(step)}V${Math.min(top(step), bottom(step) - 1)}H${Math.max(x(step.to), x(step.from) + 1)}V${bottom(step)}z`;
        return svg('path', { class: className, d: steps.filter(wanted).map(box).join('') });
    };
    const answered = (step) => step.rtt_seconds;
    const percentile = (at) => (step) => yRtt(step.rtt_seconds[at]);
    const median = steps.map((step, at) => {
        const continues = steps[at - 1]?.rtt_seconds && steps[at - 1].to === step.from;
        return answered(step) ? `${continues ? 'L' : 'M'}${x(step.from)} ${percentile(2)(step)}H${x(step.to)}` : '';
    });
    const cursor = svg('rect', { class: 'cursor', y: RTT[0], height: LOSS[1] - RTT[0], width: 0 });
    const overall = describeAll(steps);
    const drawn = svg(
        'svg',
        { class: 'plot', viewBox: `0 0 ${width} ${HEIGHT}`, role: 'group', 'aria-label': overall },
        boxes('in-maintenance', (step) => step.maintenance, () => RTT[0], () => LOSS[1]),
        ...[0, 0.25, 0.5, 0.75, 1].flatMap((part) => level(yRtt(part * topRtt), millis(part * topRtt), width)),
        ...[0, 0.5, 1].flatMap((part) => level(yLoss(part * topLoss), percent(part * topLoss), width)),
        ...timeLabels(since, until, width, x),
        boxes('outer', answered, percentile(4), percentile(0)),
        boxes('inner', answered, percentile(3), percentile(1)),
        svg('path', { class: 'median', d: median.join('') }),
        boxes('loss', (step) => step.loss > 0, ({ loss, down }) => yLoss(down + (1 - down) * loss), (step) => yLoss(step.down)),
        boxes('down', (step) => step.down > 0, (step) => yLoss(step.down), () => LOSS[1]),
        cursor,
        ...incidentMarks(report.incidents, x, until),
    );
    const readout = element('p', { className: 'readout' }, overall);
    followPointer(drawn, (part) => since + (until - since) * part, width, {
        show: (from, to) => {
            const step = steps.find((step) => step.from <= to && to < step.to);
            readout.textContent = step ? describe(step) : overall;
            cursor.setAttribute('x', x(to < from ? to : from));
            cursor.setAttribute('width', Number.isNaN(to) ? 0 : Math.max(1, Math.abs(x(to) - x(from))));
        },
        zoom,
    });
    return element('div', {}, readout, drawn, legend(steps, report.incidents));
}

/**
 * Returns the steps with their times in ms, so many of them joined into one.
 * @param {Step[]} steps
 * @param {number} length
 * @param {number} count
 * @returns {(Step & { from: number, to: number })[]}
 */
function columns(steps, length, count) {
    const joined = new Map();
    for (const step of steps) {
        const column = Math.floor(Date.parse(step.time) / length / count);
        joined.set(column, [...(joined.get(column) ?? []), step]);
    }
    const mean = (values) => (values.length > 0 ? values.reduce((sum, value) => sum + value) / values.length : null);
    const join = (parts) => {
        const rtts = parts.map((part) => part.rtt_seconds).filter(Boolean);
        return {
            from: Date.parse(parts[0].time),
            to: Date.parse(parts.at(-1).time) + length,
            rtt_seconds: rtts[0]?.map((_, at) => mean(rtts.map((rtt) => rtt[at]))) ?? null,
            loss: mean(parts.flatMap((part) => part.loss ?? [])),
            down: mean(parts.map((part) => part.down)),
            maintenance: parts.some((part) => part.maintenance),
        };
    };
    return [...joined.values()].map(join);
}

/**
 * Returns the top of the scale of round-trip times. Rare peaks are cut off, so that they do not flatten the rest.
 * @param {Step[]} steps
 * @returns {number}
 */
function rttScale(steps) {
    const high = (at, part) => quantile(steps.flatMap((step) => step.rtt_seconds?.[at] ?? []), part) ?? 0.001;
    const most = Math.max(1e-5, 1.1 * high(2, 0.995), Math.min(high(4, 0.95), 3 * high(2, 0.95)));
    const decade = 10 ** Math.floor(Math.log10(most));
    return decade * [1.2, 1.6, 2, 3, 4, 6, 8, 10].find((factor) => factor * decade >= most);
}

/**
 * @param {number[]} values
 * @param {number} part
 * @returns {number | undefined}
 */
function quantile(values, part) {
    return values.sort((one, other) => one - other)[Math.floor(part * values.length)];
}

/**
 * Returns a line of the grid with its label.
 * @param {number} y
 * @param {string} text
 * @param {number} width
 * @returns {SVGElement[]}
 */
function level(y, text, width) {
    return [svg('path', { class: 'grid', d: `M${LEFT} ${y}H${width}` }), svg('text', { x: LEFT - 6, y: y + 4, 'text-anchor': 'end' }, text)];
}

/**
 * Returns labels at round times of the reader's zone.
 * @param {number} since
 * @param {number} until
 * @param {number} width
 * @param {(time: number) => number} x
 * @returns {SVGElement[]}
 */
function timeLabels(since, until, width, x) {
    const least = ((until - since) / 60_000 / (width - LEFT)) * 70;
    const minutes = TICKS.find((tick) => tick >= least) ?? least;
    const time = new Date(since);
    time.setHours(0, 0, 0, 0);
    const months = Math.floor(minutes / 43_200);
    if (months > 0) {
        time.setDate(1);
    }
    const labels = [];
    while (time < until) {
        if (time >= since && x(time) < width - 20) {
            const isMidnight = time.getHours() + time.getMinutes() === 0;
            const label = svg('text', { x: x(time), y: HEIGHT - 4, 'text-anchor': 'middle' }, (isMidnight ? DATE : CLOCK).format(time));
            labels.push(svg('path', { class: 'grid', d: `M${x(time)} ${RTT[0]}V${RTT[1]}M${x(time)} ${LOSS[0]}V${LOSS[1] + 4}` }), label);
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
    const mark = ({ id, summary, severity, since, until }) => {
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
 * @param {(part: number) => number} timeAt
 * @param {number} width
 * @param {{ show: (from: number, to: number) => void, zoom: (since: Date, until: Date) => void }} handlers
 */
function followPointer(drawn, timeAt, width, { show, zoom }) {
    const part = ({ clientX }) => {
        const box = drawn.getBoundingClientRect();
        return Math.min(1, Math.max(0, (((clientX - box.left) / box.width) * width - LEFT) / (width - LEFT)));
    };
    let pressed = null;
    drawn.addEventListener('pointerdown', (event) => (pressed = part(event)));
    drawn.addEventListener('pointermove', (event) => show(timeAt(pressed ?? part(event)), timeAt(part(event))));
    drawn.addEventListener('pointerleave', () => {
        pressed = null;
        show(timeAt(0), NaN);
    });
    drawn.addEventListener('pointerup', (event) => {
        const [from, to] = [Math.min, Math.max].map((end) => end(pressed ?? part(event), part(event)));
        pressed = null;
        if (to - from > 0.01) {
            const minute = (time, round) => new Date(round(time / 60_000) * 60_000);
            zoom(minute(timeAt(from), Math.floor), minute(timeAt(to), Math.ceil));
        }
    });
}

/**
 * @param {Step & { from: number }} step
 * @returns {string}
 */
function describe({ from, rtt_seconds: rtt, loss, down, maintenance }) {
    const parts = [
        rtt ? `median ${millis(rtt[2])}, 90 % between ${millis(rtt[0])} and ${millis(rtt[4])}` : 'no reply',
        loss !== null && `loss ${percent(loss)}`,
        down > 0 && `down ${percent(down)}`,
        maintenance && 'maintenance',
    ];
    return `${DATE.format(from)}, ${CLOCK.format(from)}: ${parts.filter(Boolean).join(' · ')}`;
}

/**
 * @param {Step[]} steps
 * @returns {string}
 */
function describeAll(steps) {
    const medians = steps.flatMap((step) => step.rtt_seconds?.[2] ?? []);
    const losses = steps.flatMap((step) => step.loss ?? []);
    if (medians.length === 0 || losses.length === 0) {
        return 'No reply in this time.';
    }
    const mean = losses.reduce((sum, loss) => sum + loss) / losses.length;
    const loss = mean > 0 ? `loss ${percent(mean)}, at worst ${percent(Math.max(...losses))}` : 'no loss';
    return `Median ${millis(quantile(medians, 0.5))}, at worst ${millis(Math.max(...medians))} · ${loss}`;
}

/**
 * @param {Step[]} steps
 * @param {object[]} incidents
 * @returns {HTMLElement}
 */
function legend(steps, incidents) {
    const keys = [
        ['median', 'median'],
        ['inner', 'half of the replies'],
        ['outer', '90 %'],
        ['loss', 'loss'],
        steps.some((step) => step.down > 0) && ['down', 'down'],
        steps.some((step) => step.maintenance) && ['in-maintenance', 'maintenance'],
    ];
    const key = ([className, text]) => element('span', { className: `state ${className}` }, text);
    const hint = `${incidents.length > 0 ? 'Bars on top are incidents. ' : ''}Drag to zoom.`;
    return element('p', { className: 'choices' }, ...keys.filter(Boolean).map(key), element('span', {}, hint));
}
