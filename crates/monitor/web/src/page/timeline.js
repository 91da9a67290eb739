// The states of a host in the last 24 hours, or since the monitor knows it.

import { bar, chart, withAxis } from './chart.js';
import { stateAfter } from './states.js';
import { duration, element } from './text.js';

/** What is shown at most, s. */
const DAY = 24 * 3600;

/** Also a short outage can be seen: it is drawn as if it had lasted for this share of the time. */
const SHORTEST = 1 / 400;

/** Shows the states of a host, from its current one and its changes, newest first. The monitor has run for `running` seconds. */
export function timeline({ state, age_seconds: age }, changes, running) {
    const own = changes.filter((change) => change.service === null && change.from !== change.to);
    const times = own.map(({ time }) => (Date.now() - new Date(time)) / 1000);
    const all = Math.min(DAY, Math.max(running, age, times.at(-1) ?? 0));
    // Each with how long ago it began and ended, s.
    const states = own.map((change, at) => [stateAfter(change), times[at], times[at - 1] ?? 0]);
    states.push(own.length ? [own.at(-1).from, all, times.at(-1)] : [state, age, 0]);
    const shown = states.filter(([name, , end]) => name !== null && end < all);
    // Those that are not up are drawn last, so that nothing hides them.
    shown.sort(([one], [other]) => (other === 'up') - (one === 'up'));
    const period = ([name, begin, end]) => {
        const length = Math.min(begin, all) - end;
        const width = name === 'up' ? length : Math.max(length, all * SHORTEST);
        const until = end ? `until ${duration(end)} ago` : 'until now';
        return bar(name, [all - end - width, 0, width, 1], `${name} for ${duration(length)}, ${until}`);
    };
    const outages = shown.filter(([name]) => name !== 'up').length;
    const text = outages ? `not up ${outages === 1 ? 'once' : `${outages} times`}` : 'up all the time';
    const drawn = chart('states', all, 1, `In the last ${duration(all)}: ${text}`, ...shown.map(period));
    return element('section', {}, element('h2', {}, 'States'), ...withAxis(drawn, `${duration(all)} ago`));
}
