// The availability report, as a view that prints well.

import { addressOf, go, selectorOf } from './address.js';
import { ask, withoutCommands } from './api.js';
import { choice, withParameters } from './choices.js';
import { breaks, incidentLink, symptom } from './incidents.js';
import { QUALITY_COLUMNS, isDrawable, largeGraph, quality, siteFigures, smallGraphs } from './report-network.js';
import { PERIODS, PeriodError, readPeriod } from './report-period.js';
import { selectorIn } from './search.js';
import { csvName } from './smoke.js';
import { list, table } from './table.js';
import { duration, element, hostName, number, showParts } from './text.js';
import { writeRange } from './time-range.js';
import { LOCAL_ZONE } from './time-zone.js';

/** How many hosts are listed. */
const LISTED = 20;

/** A report reads the whole history, so it is asked for again only after this time, ms. */
const FRESH = 60_000;

/** The fields of the form: the parameter of the address, the label, and an example. */
const FIELDS = [
    ['period', 'Period', '2026-11, 12h, 13:20 to 13:30'],
    ['zone', 'Time zone', ''],
    ['label', 'Hosts', 'site=fra'],
    ['service', 'Service', 'api'],
    ['by', 'Sum by', 'site'],
    ['objective', 'Objective in %', '99.9'],
];

const page = document.querySelector('#page');

let last = { view: null, asked: 0, answer: null };

/** @typedef {{ availability: ?number, outages: number, up_seconds: number, unknown_seconds: number, down_seconds: number, longest_outage_seconds: number, maintenance_seconds: number,
 *     observed: ?number, budget_left: ?number, budget_left_seconds: ?number, explanation?: string, incidents?: number }} Times */

/**
 * Asks for the report of a view, and returns it with its parameters.
 * @param {Record<string, string>} view
 * @returns {Promise<object>}
 */
async function askReport(view) {
    const { zone, group, label, service, by, objective, since, until } = view;
    const timeZone = zone || LOCAL_ZONE;
    const period = view.period ? readPeriod(view.period, timeZone, Date.now()) : { since, until };
    const parameters = { ...period, time_zone: timeZone, group, label, service, by, objective };
    return { ...(await ask('report', { ...parameters, limit: LISTED, graphs: true })), parameters };
}

/**
 * Asks for the report of a view. A mistake in the form is shown beside the form, so that it can be corrected.
 * @param {Record<string, string>} view
 * @returns {Promise<object>}
 */
export async function load(view) {
    if (view.objective && !/^\d+(\.\d*)?$/.test(view.objective)) {
        return { mistake: `unknown objective “${view.objective}”: expected a percentage such as 99.9` };
    }
    if (last.view !== view || Date.now() - last.asked > FRESH) {
        const answer = await askReport(view).catch((error) => {
            if (error.cause !== 400 && !(error instanceof PeriodError)) {
                throw error;
            }
            return { mistake: inWordsOfForm(error.message) };
        });
        last = { view, asked: Date.now(), answer };
    }
    return last.answer;
}

/**
 * Returns a refusal with the name of the field in place of that of the API's parameter.
 * @param {string} detail
 * @returns {string}
 */
function inWordsOfForm(detail) {
    const labels = { ...Object.fromEntries(FIELDS), since: 'Period', until: 'Period', month: 'Period' };
    const named = withoutCommands(detail).replace(/^\w+(?=: )/, (name) => labels[name] ?? name);
    return named.replace('a time before until and before now', 'one that has begun');
}

/**
 * Returns the delay and loss of the one site or rack whose hosts a view selects, if it selects them all. The
 * report of a service has no `network`.
 * @param {object} report
 * @param {Record<string, string>} view
 * @returns {?import('./report-network.js').Quality}
 */
function siteOf({ network }, { label }) {
    const site = label && network?.scopes.length === 1 ? network.scopes[0] : null;
    const hasFigures = site && (site.loss !== null || site.unreachable > 0);
    return hasFigures && !site.has_other_hosts && !site.scope.startsWith('group=') ? site : null;
}

/**
 * Shows the report.
 * @param {object} report
 * @param {Record<string, string>} view
 */
export function show(report, view) {
    const site = siteOf(report, view);
    const subject = site ? `Network and availability of ${site.scope}` : report.service ? `Availability of ${report.service}` : 'Availability';
    const title = view.period && !report.mistake ? `${subject}: ${view.period}` : subject;
    showParts(page, [
        [title, () => element('h1', {}, title)],
        [location.href, () => periods(view)],
        [location.href, () => form(view, Boolean(report.mistake))],
        [[report, page.clientWidth], () => (report.mistake ? element('p', { role: 'alert' }, report.mistake) : content(report, view))],
    ]);
    // The form stays while its report is renewed, so that it keeps what is being typed.
    Object.assign(page.querySelector('.report-form a'), report.mistake ? { hidden: true } : csvOf(report));
}

/**
 * Returns the properties of the link to all rows. It has the times of the report, however much later it is followed.
 * @param {{ unix_ms: number[], parameters: Record<string, string> }} report
 * @returns {object}
 */
function csvOf({ unix_ms: times, parameters }) {
    const [since, until] = times.map((time) => new Date(time).toISOString());
    // The budget also counts the rest of a period that is still running.
    const isRunning = Date.parse(parameters.until) > Date.parse(until);
    const period = parameters.month ? {} : { since, until: isRunning ? parameters.until : until };
    // The last minute of a period that ended a while ago is recorded, and the page has counted it.
    const isSettled = parameters.until && Date.now() - Date.parse(until) > 120_000;
    const asOf = isSettled ? {} : { as_of: until };
    const href = withParameters({ ...parameters, ...period, ...asOf, format: 'csv' }, new URL('api/v1/report', document.baseURI));
    return { href, download: csvName('availability', since, until), hidden: false };
}

/**
 * Returns links to the same report for the periods that have a name.
 * @param {Record<string, string>} view
 * @returns {HTMLElement}
 */
function periods(view) {
    const link = (period) => choice(withParameters({ period, since: '', until: '' }), period, period === view.period);
    return element('nav', { className: 'choices report-periods', ariaLabel: 'Period' }, ...PERIODS.map(link));
}

/**
 * Returns the selector for the field Hosts, which also takes the name of a group or a host, `GROUP/TARGET`, or an address.
 * @param {string} text
 * @returns {Promise<string>}
 */
async function selectorOfHosts(text) {
    if (!text || selectorIn(text) || /^\{|^\w+\s*(=|!=|!~)|^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i.test(text)) {
        return text;
    }
    const { groups } = await ask('groups').catch(() => ({ groups: [] }));
    const names = groups.map(({ group }) => group);
    if (names.includes(text)) {
        return selectorOf('group', text);
    }
    const group = names.find((name) => text.startsWith(`${name}/`));
    return group ? `${selectorOf('group', group)},${selectorOf('target', text.slice(group.length + 1))}` : selectorOf('target', text);
}

/**
 * @param {Record<string, string>} view
 * @param {boolean} isMistaken The time zone may then be unknown.
 * @returns {HTMLElement}
 */
function form(view, isMistaken) {
    // A range that was dragged in the graph is in the address, and not in `period`.
    const range = view.period || isMistaken ? '' : writeRange(view, view.zone || LOCAL_ZONE);
    const values = { ...view, period: view.period || range };
    const field = ([name, text, example]) =>
        element('label', {}, text, element('input', { name, value: values[name], placeholder: example || LOCAL_ZONE, spellcheck: false }));
    const onsubmit = async (event) => {
        event.preventDefault();
        const typed = Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, value.trim()]));
        typed.label = await selectorOfHosts(typed.label);
        // A comma may be the decimal point.
        typed.objective = typed.objective.replace(',', '.').replace(/\s*%$/, '');
        // Its text would lose the seconds, and could mean two times when the clocks go back.
        const kept = !view.period && typed.period === range ? { since: view.since, until: view.until, period: '' } : {};
        go(withParameters({ ...typed, ...kept }, addressOf({ page: 'report', group: view.group })));
    };
    const actions = [
        element('button', {}, 'Show'),
        element('button', { type: 'button', onclick: () => print() }, 'Print'),
        element('a', {}, 'All rows as CSV'),
    ];
    return element('form', { className: 'report-form', onsubmit }, ...FIELDS.map(field), ...actions);
}

/**
 * @param {object} report
 * @param {Record<string, string>} view
 * @returns {HTMLElement}
 */
function content({ since, until, time_zone: timeZone, missing, objective, total, target_count: count, zones, groups, targets, incidents, network: measured }, view) {
    const network = measured ?? { incidents: [], scopes: [] };
    const time = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short', hourCycle: 'h23', timeZone });
    const goal = objective ? `, against an objective of ${objective} %` : '';
    const caveat = network.incidents.length > 0 ? ', with incidents of loss or delay' : '';
    const site = siteOf({ network }, view);
    const period = `${time.format(new Date(since))} to ${time.format(new Date(until))}, ${timeZone}`;
    const facts = [
        ['Period', !site && period],
        ['Hosts', [number(count), view.group && `in ${view.group}`, view.label && `with ${view.label}`].filter(Boolean).join(' ')],
        ['Observed', percent(total.observed)],
        ['Missing', [missing, !site && network.missing].filter(Boolean).join('; ')],
        ['Not judged', total.unknown_seconds > 0 && `${summed(total.unknown_seconds)}, in which the monitor could not tell`],
        ['Budget left', budget(total, summed)],
    ];
    const columns = ['Available', 'Outages', 'Down', 'Maintenance', ...(objective ? ['Budget left'] : []), 'Longest outage'];
    const row = (name, times, length = summed) => [
        name,
        percent(times.availability) + unknownPart(times),
        number(times.outages) + (times.incidents ? ` (${number(times.incidents)} incident${times.incidents === 1 ? '' : 's'})` : ''),
        length(times.down_seconds),
        length(times.maintenance_seconds),
        ...(objective ? [budget(times, length)] : []),
        lasted(times.longest_outage_seconds) + (times.target && times.explanation ? `: ${times.explanation}` : ''),
    ];
    const host = ({ group, target, ambiguous }) => element('a', { href: withParameters({ since, until }, addressOf({ group, target })) }, hostName({ group, target, ambiguous }));
    const what = (incident) => [incidentLink(incident), symptom(incident, timeZone), time.format(new Date(incident.since))];
    const cost = ({ incident, host_seconds: seconds }) => [...what(incident), summed(seconds)];
    const degradation = (incident) => [...what(incident), incident.until ? lasted((Date.parse(incident.until) - Date.parse(incident.since)) / 1e3) + breaks(incident) : 'not over'];
    const down = targets.filter((target) => target.down_seconds > 0);
    const worst = (network.graphs ?? []).filter(isDrawable).map((graph) => ({ ...network.scopes.find(({ scope }) => scope === graph.scope), ...graph, since, until }));
    const scopes = [...worst, ...network.scopes.filter(({ scope }) => !worst.some((graph) => graph.scope === scope))];
    // Failing requests are a fault of the servers, unless the site's figures are those of requests, too.
    const ofServers = site && !site.requests ? network.incidents.filter(({ id }) => network.request_incidents.includes(id)) : [];
    const ofNetwork = network.incidents.filter((incident) => !ofServers.includes(incident));
    const graphs = scopes.length === 1 && worst.length === 1 ? largeGraph(worst[0], ofNetwork, timeZone, page.clientWidth) : smallGraphs(worst, scopes.length, timeZone);
    const incidentTable = (title, listed) => table(title, ['Scope', 'What', 'Began', 'Lasted'], listed.map(degradation));
    const degradations = incidentTable('Incidents of loss and delay', ofNetwork);
    const availability = [
        element('p', { className: 'verdict' }, element('b', {}, percent(total.availability)), ` available${unknownPart(total)}${goal}${caveat}`),
        list(facts),
    ];
    const sums = [
        table(`By ${view.by}`, [view.by, ...columns], zones.map((zone) => row(zone.zone || '(none)', zone))),
        table('By group', ['Group', ...columns], groups.map((group) => row(group.group, group))),
    ];
    // The availability of a site is mostly a matter of its own hosts, so a carrier reads of the network first.
    const ofSite = () => [
        ...siteFigures(site, network.monitor, period),
        network.missing ? element('p', { className: 'note' }, `Note: ${network.missing}.`) : null,
        graphs,
        degradations,
        element('h2', {}, 'Availability of the hosts, including failures of their services'),
        ...availability,
        ...sums,
        incidentTable('Incidents of HTTP and TLS requests', ofServers),
    ];
    const ofFleet = () => [
        ...availability,
        graphs,
        ...sums,
        table(network.monitor ? `Delay and loss, measured from ${network.monitor}` : 'Delay and loss', QUALITY_COLUMNS, scopes.map(quality)),
        degradations,
    ];
    return element(
        'div',
        { className: 'report' },
        ...(site ? ofSite() : ofFleet()),
        table('Incidents that cost the most', ['Scope', 'What', 'Began', 'Down, summed'], incidents.map(cost)),
        table('Hosts that were down for longest', ['Host', ...columns], down.map((target) => row(host(target), target, lasted))),
        element('p', { className: 'note' }, 'Outages and their times are summed over hosts: 20 hosts that are down for 30 minutes make 20 outages and 10 host-hours. Maintenance and time without a verdict do not count.'),
    );
}

/**
 * @param {number} seconds Summed over hosts.
 * @returns {string}
 */
function summed(seconds) {
    return seconds >= 3_600 ? `${(seconds / 3_600).toFixed(2)} host-hours` : lasted(seconds);
}

/**
 * Availability leaves out unknown time, so 1 % or more of that stands beside it.
 * @param {Times} times
 * @returns {string}
 */
function unknownPart({ up_seconds: up, down_seconds: down, unknown_seconds: unknown }) {
    const part = (100 * unknown) / (up + down + unknown);
    return part >= 1 ? ` (${Math.round(part)} % unknown)` : '';
}

/**
 * Returns a percentage that is 100 only if nothing is missing.
 * @param {?number} fraction
 * @returns {string}
 */
function percent(fraction) {
    return fraction === null ? '–' : `${(Math.floor(fraction * 100_000) / 1_000).toFixed(3)} %`;
}

/**
 * @param {number} seconds
 * @returns {string}
 */
function lasted(seconds) {
    const rest = seconds >= 60 && seconds < 3_600 ? Math.floor(seconds % 60) : 0;
    return seconds > 0 ? duration(seconds) + (rest > 0 ? ` ${rest} s` : '') : '–';
}

/**
 * @param {Times} times
 * @param {(seconds: number) => string} length
 * @returns {string}
 */
function budget({ budget_left: left, budget_left_seconds: seconds }, length) {
    if (left === null) {
        return '';
    }
    return left < 0 ? `exceeded by ${length(-seconds)}` : `${Math.floor(left * 100)} % (${length(seconds)})`;
}
