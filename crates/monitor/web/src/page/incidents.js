// Incidents: the open ones as headlines above the fleet, and the view that lists past ones.

import { actionSentence } from './action-notes.js';
import { addressOf } from './address.js';
import { ask } from './api.js';
import { table } from './table.js';
import { duration, element, isPhone, number, showParts, since, update } from './text.js';
import { clockTime, summaryIn } from './time-zone.js';

/** How many incidents have a headline, and how many silenced ones follow them. */
const HEADLINES = { desktop: 10, phone: 3, silenced: 3 };

/** How many incidents the list has. */
const LISTED = 500;

/** The periods that the list offers. */
const PERIODS = { '12h': '12 hours', '7d': '7 days', '30d': '30 days', '365d': 'a year' };

const TIME = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });

const [headlines, page] = ['#headlines', '#page'].map((selector) => document.querySelector(selector));

/** @typedef {{ id: string, kind: string, scope: string, severity: string, affected: number, peak: number, total: number, cause: string,
 *     withdrawn: number, silenced?: { author: ?string, reason: string, since: string },
 *     measurement: ?string, summary: string, labels: Record<string, string>, since: string, until: ?string, ended: ?string,
 *     subject?: string, lasting_summary?: string, tried?: { text: string, last: string, repeated: boolean } }} Incident */

/**
 * Returns a mark with the severity of an incident, or that it is over.
 * @param {Incident} incident
 * @returns {HTMLElement}
 */
export function severityMark({ severity, until, ended, withdrawn, continued, ending, silenced }) {
    if (silenced && !until) {
        return element('span', { className: 'state unknown' }, 'silenced');
    }
    if (until && (withdrawn > 0 || continued)) {
        return element('span', { className: 'state unknown' }, withdrawn > 0 ? 'not recovered' : 'continued');
    }
    if (until && ending === 'usual') {
        return element('span', { className: 'state unknown' }, 'now usual');
    }
    const colour = until ? 'up' : { critical: 'dead', warning: 'overloaded', info: 'unknown' }[severity];
    return element('span', { className: `state ${colour}` }, ended ? 'ended' : until ? 'recovered' : severity);
}

/**
 * Returns a text such as `silenced by ann: no power`.
 * @param {{ author: ?string, reason: string }} silence
 * @returns {string}
 */
export function silenceText({ author, reason }) {
    return `silenced${author ? ` by ${author}` : ''}${reason ? `: ${reason}` : ''}`;
}

/**
 * Returns a text such as `pager at 03:12, chat failed at 03:12`. The commands have the same words.
 * @param {{ notified: { opened: string, messages: { rule: string, state: string, time: ?string }[] } }} incident
 * @returns {string}
 */
export function notifiedText({ notified: { opened, messages } }) {
    const text = ({ rule, state, time }) => `${rule}${state === 'delivered' ? '' : ` ${state}`}${time ? ` at ${clockTime(time)}` : ''}`;
    return messages.map(text).join(', ') || `opened at ${clockTime(opened)}, no message recorded`;
}

/**
 * Returns the symptom for a list, with the silence.
 * @param {Incident} incident
 * @returns {string}
 */
function listedSymptom(incident) {
    return incident.silenced ? `${symptom(incident)}; ${silenceText(incident.silenced)}` : symptom(incident);
}

/**
 * Returns what an incident is about, such as `app on web-5`, `web-5` or `rack=r7`.
 * @param {{ scope: string, subject?: string, ambiguous?: boolean }} incident A reference to an incident has no subject.
 * @returns {string}
 */
export function subjectOf({ scope, subject, ambiguous }) {
    if (scope.startsWith('job=')) {
        return `job ${jobName(scope)}`;
    }
    const [, kind, group, name] = scope.match(/^(target|service)=([^/]*\/)(.+)/s) ?? [];
    const path = ambiguous ? group + name : name;
    const end = path?.lastIndexOf('/');
    return subject || (kind === 'service' ? `${path.slice(end + 1)} on ${path.slice(0, end)}` : path ?? scope);
}

/**
 * Returns the job of a scope as its summary calls it: `backup`, or `backup on db-1`.
 * @param {string} scope
 * @returns {string}
 */
function jobName(scope) {
    return scope.replace(/^job=(\*\/)?/, '').replace(/^(.+)\/([^/]+)$/s, '$2 on $1');
}

/**
 * Returns what is wrong, without the subject, which the page shows beside it.
 * @param {Incident} incident
 * @param {string} [timeZone] By default the browser's.
 * @returns {string}
 */
export function symptom(incident, timeZone) {
    // The total at the end of `summary` held only when the alert was sent.
    const summary = summaryIn({ ...incident, summary: incident.lasting_summary ?? incident.summary }, timeZone);
    const shown = [incident.scope, subjectOf(incident), ...(incident.kind === 'job' ? [jobName(incident.scope)] : [])].find((name) => summary.startsWith(name));
    return shown ? summary.slice(shown.length).replace(/^:? /, '') : summary;
}

/**
 * Returns the words after the length of an incident that recovered in between.
 * @param {{ relapses?: number }} incident
 * @returns {string}
 */
export function breaks({ relapses }) {
    return relapses ? `, with ${relapses === 1 ? 'a break' : `${number(relapses)} breaks`}` : '';
}

/**
 * Returns a link to the page of an incident.
 * @param {{ id: string, scope: string, subject?: string }} incident
 * @returns {HTMLElement}
 */
export function incidentLink(incident) {
    return element('a', { href: addressOf({ incident: incident.id }), title: incident.scope }, subjectOf(incident));
}

/**
 * Asks for the open incidents of a view.
 * @param {{ group: string }} view
 * @returns {Promise<{ incidents: Incident[] }>}
 */
export function askHeadlines({ group }) {
    return ask('incidents', { group, limit: LISTED });
}

/**
 * Shows the worst incidents, and a few silenced ones below them. The monitor has sorted them so.
 * @param {{ incidents: Incident[], elsewhere: number }} answer
 */
export function showHeadlines({ incidents, elsewhere }) {
    const attempts = ({ tried }) => (tried ? [' ', element('span', { className: 'action' }, actionSentence(tried))] : []);
    const item = (incident) => [
        [incident.id, incident.affected, incident.summary, incident.tried?.text, incident.tried?.last, incident.silenced?.since, incident.until].join(),
        () => element('li', { className: incident.until || incident.silenced ? 'quiet' : '' }, severityMark(incident), element('span', {}, incidentLink(incident), ' ', listedSymptom(incident), ...attempts(incident)), since(incident)),
    ];
    const unsilenced = incidents.filter(({ silenced }) => !silenced);
    const most = isPhone() ? HEADLINES.phone : HEADLINES.desktop;
    const items = [...unsilenced.slice(0, most), ...incidents.filter(({ silenced }) => silenced).slice(0, HEADLINES.silenced)].map(item);
    const more = incidents.length - items.length;
    const critical = unsilenced.slice(most).filter(({ severity, until }) => severity === 'critical' && !until).length;
    const hidden = `${number(more)} more open${critical > 0 ? ` (${number(critical)} critical)` : ''}`;
    const text = [more > 0 && hidden, elsewhere > 0 && `${number(elsewhere)} open elsewhere`].filter(Boolean).join(', ');
    if (text) {
        items.push([text, () => element('li', { className: 'more' }, element('a', { href: addressOf({ page: 'incidents' }) }, text))]);
    }
    update(headlines, items);
}

/**
 * Asks for the incidents of the chosen period.
 * @param {{ group: string, since: string }} view
 * @returns {Promise<{ incidents: Incident[], next: ?string }>}
 */
export function load({ group, since: period }) {
    return ask('incidents', { group, since: period || '7d', limit: LISTED });
}

/**
 * Lists open and ended incidents.
 * @param {{ incidents: Incident[], next: ?string, missing?: string }} answer
 * @param {{ since: string }} view
 */
export function show({ incidents, next, missing }, view) {
    const chosen = view.since || '7d';
    const period = ([value, name]) =>
        element('a', { href: addressOf({ ...view, since: value }), ariaCurrent: String(value === chosen) }, name);
    const row = (incident) => {
        const began = new Date(incident.since);
        const lasted = incident.until ? duration((new Date(incident.until) - began) / 1000) + breaks(incident) : '';
        return [severityMark(incident), incidentLink(incident), listedSymptom(incident), (incident.onset === 'noticed' ? 'noticed at ' : '') + TIME.format(began), notifiedText(incident), lasted];
    };
    const list = (title, wanted) => [wanted, () => table(title, ['Status', 'Scope', 'What', 'Began', 'Notified', 'Lasted'], wanted.map(row))];
    const extent = incidents.length === 0 ? 'No incident in this period.' : next ? `These are the newest ${LISTED}.` : '';
    const note = missing ? `Note: ${missing}.` : extent;
    showParts(page, [
        [0, () => element('h1', {}, 'Incidents')],
        [chosen, () => element('nav', { className: 'choices', ariaLabel: 'Period' }, 'Last', ...Object.entries(PERIODS).map(period))],
        list('Open', incidents.filter(({ ended }) => !ended)),
        list('Ended', incidents.filter(({ ended }) => ended)),
        [note, () => element('p', { className: 'note' }, note)],
    ]);
}
