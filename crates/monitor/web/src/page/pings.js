// The last pings of a host: which were answered, and how long the answers took.

import { bar, chart, withAxis } from './chart.js';
import { delayText } from './measures.js';
import { stateMark } from './states.js';
import { duration, element, number } from './text.js';

/** The monitor keeps so many. */
const KEPT = 90;

/** The height of the lowest bar: also a fast answer can be seen. */
const LEAST = 0.05;

/** The colour and the label of each result that has no time. */
const MARKS = { missed: ['dead', 'missed'], overdue: ['critical', 'after the timeout'], unsent: ['unknown', 'not sent'] };

function overdueSentence({ overdue_replies: count, overdue_rtt_seconds: last }) {
    const replies = count === 1 ? 'reply' : 'replies';
    return count ? ` Since the monitor started, ${number(count)} ${replies} came after the timeout, the last after ${delayText(last)}.` : '';
}

/** Shows what the API tells of a target: a bar for each ping, as high as its round-trip time, the newest at the right. */
export function pings(host) {
    const { recent_rtt_seconds: times, late_after_seconds: limit, interval_seconds: interval } = host;
    const marks = host.ping_results ?? times.map((time) => (time === null ? 'missed' : 'answered'));
    const answered = times.filter((time) => time !== null);
    if (marks.length === 0) {
        return element('section', { hidden: true });
    }
    const [shortest, longest] = [Math.min(...answered), Math.max(...answered)];
    const missed = times.length - answered.length;
    const range = answered.length ? `; round trips took ${delayText(shortest)} to ${delayText(longest)}` : '';
    const count = missed ? `${missed} of the last ${times.length} pings were missed` : `The last ${times.length} pings were answered`;
    const unsent = marks.length - times.length;
    const text = [times.length && `${count}${range}`, unsent && `The monitor could not send ${unsent} of ${marks.length} pings`].filter(Boolean).join('. ');
    const first = KEPT - marks.length;
    const undrawn = [...answered];
    const beat = (mark, at) => {
        const time = mark === 'answered' ? undrawn.shift() : null;
        const [result, label] = time === null ? MARKS[mark] : [time > limit ? 'overloaded' : 'up', delayText(time)];
        const height = time === null ? 1 : Math.max(LEAST, time / longest);
        return bar(result, [first + at + 0.1, 1 - height, 0.8, height], label);
    };
    const scale = answered.length ? delayText(longest) : '';
    const others = Object.entries(MARKS).filter(([mark]) => mark === 'missed' || marks.includes(mark));
    const results = [stateMark('up', 'answered'), stateMark('overloaded', 'late'), ...others.map(([, [state, label]]) => stateMark(state, label))];
    return element(
        'section',
        {},
        element('h2', {}, 'Last pings'),
        element('p', {}, `${text}.${overdueSentence(host)}`),
        element('p', { className: 'axis' }, element('span', {}, scale), element('span', {}, ...results)),
        ...withAxis(chart('beats', KEPT, 1, text, ...marks.map(beat)), `${duration(KEPT * interval)} ago`),
    );
}
