// The buttons that begin and end maintenance, and what their forms say.

import { ask, send } from './api.js';
import { duration, number, withAuthor } from './text.js';
import { clockTime } from './time-zone.js';
import { changeButton } from './window-form.js';

/** @typedef {{ targets: number, first: { target: string }[], covers?: string, rules?: { rule: string, method: string }[] }} Extent */
/** @typedef {Extent & { id: string, hosts: string, reason: string, author: ?string, planned: boolean, cron: ?string, silence: boolean }} Window */
/** @typedef {Extent & { resolve_after_seconds: number }} Preview */

/** How many hosts a form names. */
const NAMED = 3;

/** The reason that `--until-up` has by default. */
const KNOWN_DEAD = 'known dead';

/**
 * Returns the button for a window of some duration.
 * @param {string} hosts As for `heartprobe maintenance add`.
 * @param {string} name What the page calls them.
 * @returns {HTMLElement}
 */
export function maintenanceButton(hosts, name) {
    return changeButton('Maintenance', {
        title: `Maintenance of ${name}`,
        verb: 'Begin maintenance',
        fields: [
            { name: 'duration', label: 'Duration, such as 30m, 2h or 1d', value: '1h', required: true },
            { name: 'reason', label: 'Reason', required: true },
        ],
        async preview() {
            const preview = await ask('maintenance-preview', { hosts });
            const effects = [
                ...effectsOfRules(preview, 'start'),
                `These hosts raise no alert and start no ${other(preview)}command, nor do hosts that are cut off behind them. What is still down at the end alerts.`,
                `An open incident of only these hosts closes${after(preview)}, and the pager is told that it is resolved.`,
                'Reports count this time as maintenance, not as downtime.',
            ];
            const behind = preview.behind > 0 ? `, and ${number(preview.behind)} more while ${preview.behind === 1 ? 'it is' : 'they are'} cut off behind ${preview.targets === 1 ? 'that host' : 'those hosts'}` : '';
            return { extent: `This covers ${describe(preview)}${behind}.`, effects: [...preview.notices, ...effects] };
        },
        command: (values) => ['maintenance', 'add', hosts, '--for', values.duration || '1h', ...reasonWords(values.reason || 'repair')],
        async make(values) {
            const added = await send('POST', 'maintenance', { hosts, for: values.duration, reason: values.reason });
            return { ...added, text: `In maintenance until ${clockTime(added.until)}: ${describe(added)}.` };
        },
    });
}

/**
 * Returns the button that silences what is down now. A timed window would also hide the next failure of a host that works.
 * @param {{ incident: string } | { hosts: string }} subject
 * @param {string} name What the page calls it.
 * @returns {HTMLElement}
 */
export function silenceButton(subject, name) {
    const request = { ...subject, until_up: true };
    const words = 'incident' in subject ? ['--incident', subject.incident] : [subject.hosts];
    return changeButton('Silence until it recovers', {
        title: `Silence ${name} until it recovers`,
        verb: 'Silence',
        fields: [{ name: 'reason', label: 'Reason', placeholder: KNOWN_DEAD }],
        async preview() {
            const preview = await ask('maintenance-preview', request);
            const effects = 'incident' in subject ? effectsOfSilence(preview) : effectsOfMark(preview);
            return { extent: `This covers ${describe(preview)}.`, effects };
        },
        command: ({ reason }) => ['maintenance', 'add', ...words, '--until-up', ...reasonWords(reason)],
        async make({ reason }) {
            const added = await send('POST', 'maintenance', { ...request, reason: reason || KNOWN_DEAD });
            return { ...added, text: `Silenced: ${describe(added)}.` };
        },
    });
}

/**
 * @param {Preview} preview
 * @returns {string[]}
 */
function effectsOfSilence(preview) {
    const rest = preview.targets > 1 ? [`If half of its hosts return, those that stay down can alert again${after(preview)}.`] : [];
    return [
        'The incident stays open until it recovers, however long that takes. A chat is told who has silenced it, and PagerDuty acknowledges it.',
        'Its alert in Prometheus, Alertmanager and Grafana ends now, although it has not recovered.',
        'No restart or other command starts for its faults. Drains stay as they are, and reports count the downtime.',
        ...rest,
        'Any other fault alerts as usual.',
    ];
}

/**
 * @param {Preview} preview
 * @returns {string[]}
 */
function effectsOfMark(preview) {
    return [
        ...effectsOfRules(preview, 'start'),
        `An open incident of only this host closes${after(preview)}, and the pager is told that it is resolved, although it is not. To keep it open, silence the incident instead.`,
        'The host is marked as known dead. That has no time limit: nothing reminds you while the host stays down.',
        `A host that was silent and answers again loses the mark${after(preview)}, even if its services have not started.`,
        `A host that recovers and fails again alerts as usual. No ${other(preview) || 'restart or other '}command starts for a marked host. Reports count the downtime.`,
    ];
}

/**
 * Says what the rules with the state `maintenance` do at the start or at the end of a window.
 * @param {Extent} extent
 * @param {'start' | 'end'} edge
 * @returns {string[]}
 */
function effectsOfRules({ rules = [] }, edge) {
    return rules.map(({ rule, method }) => {
        if (edge === 'end') {
            return `The rule ${rule} ${method === 'drain' ? 'returns the hosts that work to service' : 'ends its action for the hosts that work'}.`;
        }
        const verb = { drain: 'drains', command: 'runs its command for' }[method] ?? 'calls its webhook for';
        return `The rule ${rule} ${verb} the hosts that it covers, as far as its limits allow.`;
    });
}

/**
 * @param {Extent} extent
 * @returns {string} The word that keeps “no command” true.
 */
function other({ rules = [] }) {
    return rules.some(({ method }) => method !== 'drain') ? 'other ' : '';
}

/**
 * Returns the button that ends a window, or removes one that has not begun.
 * @param {Window} window
 * @returns {HTMLElement}
 */
export function endButton(window) {
    const { id, hosts, reason, author, planned, cron } = window;
    const verb = planned ? 'Remove' : 'End';
    const noun = window.silence ? 'silence' : 'maintenance';
    const ending = `What is still down alerts again, and commands can start for it.${cron ? ' The window begins again at its next time.' : ''}`;
    const removal = cron ? 'It is removed for good, with all its repetitions.' : 'It will not begin.';
    const button = changeButton(verb, {
        title: `${verb} the ${noun} of ${hosts}`,
        verb: `${verb} ${noun}`,
        fields: [],
        preview: async () => ({ extent: `This covers ${describe(window)}.`, effects: [`Reason: ${withAuthor(reason, author)}`, ...(planned ? [removal] : [ending, ...effectsOfRules(window, 'end')])] }),
        command: () => ['maintenance', planned ? 'cancel' : 'end', id],
        async make() {
            const [ended] = await send('DELETE', `maintenance/${encodeURIComponent(id)}?planned=${planned}`);
            return { ...ended, text: planned ? 'The maintenance is removed.' : `The ${noun} has ended.` };
        },
    });
    button.ariaLabel = `${verb} the ${noun} of ${hosts}`;
    return button;
}

/**
 * Returns a text such as `5 hosts (web-1, web-2, web-3 and 2 more)`.
 * @param {Extent} extent
 * @returns {string}
 */
function describe({ targets, first, covers }) {
    if (targets === 0) {
        return covers ?? 'no host that is monitored now';
    }
    const names = first.slice(0, NAMED).map(({ target }) => target).join(', ');
    const more = targets > NAMED ? ` and ${number(targets - NAMED)} more` : '';
    return `${targets === 1 ? '1 host' : `${number(targets)} hosts`} (${names}${more})`;
}

/**
 * @param {{ resolve_after_seconds: number }} preview
 * @returns {string}
 */
function after({ resolve_after_seconds: seconds }) {
    return seconds > 0 ? ` after ${duration(seconds)}` : '';
}

/**
 * @param {string} reason
 * @returns {string[]}
 */
function reasonWords(reason) {
    if (reason.startsWith('-')) {
        // As a word of its own it would be read as a flag.
        return [`--reason=${reason}`];
    }
    return reason ? ['--reason', reason] : [];
}
