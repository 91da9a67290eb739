// The view of the monitor itself: whether it can judge, how it pings, and where its targets come from.

import { UNFIT_REASONS } from './banners.js';
import { stateMark } from './states.js';
import { list, table } from './table.js';
import { duration, element, milliseconds, showParts, since } from './text.js';

const page = document.querySelector('#page');

/** Asks for nothing: every view has the report of the monitor. */
export async function load() {}

/** Shows an answer of `/api/v1/monitor`. */
export function show(_, _view, monitor) {
    const { fit, unfit_reasons: reasons, sources, config } = monitor;
    showParts(page, [
        [monitor.name, () => element('h1', {}, monitor.name ?? 'Monitor')],
        [[fit, reasons], () => verdict(monitor)],
        [[monitor.busy, monitor.lag_quantiles, Math.floor(monitor.age_seconds / 60), config], () => properties(monitor)],
        [sources, () => table('Sources of targets', ['State', 'Group', 'List', 'Last read', 'Error'], sources.map(source))],
    ]);
}

function verdict({ fit, unfit_reasons: reasons }) {
    const why = reasons.map((reason) => UNFIT_REASONS[reason] ?? reason).join(', ');
    const text = fit ? ': it can judge all hosts' : `: it cannot judge all hosts${why && `, because ${why}`}`;
    return element('p', { className: 'verdict' }, stateMark(fit ? 'up' : 'critical', fit ? 'fit' : 'not fit'), `${text}.`);
}

function properties(monitor) {
    const { engines, busy, config, lag_quantiles: lag } = monitor;
    const ways = engines.map(({ interface: link, transmit }) => `${link}: pings by ${transmit}`);
    const late = Object.entries(lag).map(([share, seconds]) => `${100 * share} % of pings at most ${milliseconds(seconds)}`);
    return list([
        ['version', monitor.version],
        ['running', `for ${duration(monitor.age_seconds)}`],
        ['how it pings', ways.join('; ')],
        ['replies', monitor.timing],
        ['behind schedule', late.join(', ')],
        ['busy probers', busy.map((share) => `${(100 * share).toFixed(1)} %`).join(', ')],
        [
            'configuration',
            config.read_at && element('span', {}, 'read at ', since({ since: config.read_at, age_seconds: config.age_seconds })),
        ],
        ['last reload', config.error && `failed: ${config.error}`],
        ['actions', monitor.actions_held && 'held, except pagers'],
    ]);
}

function source({ group, source, read_at: time, age_seconds: age, error, skipped_entries: skipped, skipped_reasons: reasons }) {
    const read = time ? since({ since: time, age_seconds: age }) : 'never';
    if (!error && skipped > 0) {
        return [stateMark('overloaded', `${skipped} skipped`), group, source, read, reasons.slice(0, 5).join('; ')];
    }
    return [stateMark(error ? 'critical' : 'up', error ? 'failed' : 'read'), group, source, read, error ?? ''];
}
