// The last pings of a host: which were answered, and how long the answers took.

import { axis, bar, chart } from './chart.js';
import { stateMark } from './states.js';
import { duration, element, milliseconds } from './text.js';

/** The monitor keeps so many. */
const KEPT = 90;

/** The height of the lowest bar: also a fast answer can be seen. */
const LEAST = 0.05;

/** Shows what the API tells of a target: a bar for each ping, as high as its round-trip time, the newest at the right. */
export function pings({ recent_rtt_seconds: times, late_after_seconds: limit, interval_seconds: interval }) {
    const answered = times.filter((time) => time !== null);
    if (times.length === 0) {
        return element('section', { hidden: true });
    }
    const [shortest, longest] = [Math.min(...answered), Math.max(...answered)];
    const missed = times.length - answered.length;
    const range = answered.length ? `; round trips took ${milliseconds(shortest)} to ${milliseconds(longest)}` : '';
    const count = missed ? `${missed} of the last ${times.length} pings were missed` : `The last ${times.length} pings were answered`;
    const text = `${count}${range}`;
    const first = KEPT - times.length;
    const beat = (time, at) => {
        const [result, label] = time === null ? ['dead', 'missed'] : [time > limit ? 'overloaded' : 'up', milliseconds(time)];
        const height = time === null ? 1 : Math.max(LEAST, time / longest);
        return bar(result, [first + at + 0.1, 1 - height, 0.8, height], label);
    };
    const scale = answered.length ? milliseconds(longest) : '';
    const results = [stateMark('up', 'answered'), stateMark('overloaded', 'late'), stateMark('dead', 'missed')];
    return element(
        'section',
        {},
        element('h2', {}, 'Last pings'),
        element('p', {}, `${text}.`),
        element('p', { className: 'axis' }, element('span', {}, scale), element('span', {}, ...results)),
        chart('beats', KEPT, 1, text, ...times.map(beat)),
        axis(`${duration(KEPT * interval)} ago`),
    );
}
