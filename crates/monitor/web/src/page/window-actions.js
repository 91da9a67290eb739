// The buttons that begin and end maintenance, and what their forms say.

import { ask, send } from './api.js';
import { duration, number, withAuthor } from './text.js';
import { clockTime } from './time-zone.js';
import { changeButton } from './window-form.js';

/** @typedef {{ targets: number, first: { target: string }[], covers?: string }} Extent */
/** @typedef {Extent & { id: string, hosts: string, reason: string, author: ?string, planned: boolean, cron: ?string }} Window */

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
                'These hosts raise no alert and start no command, nor do hosts that are cut off behind them. What is still down at the end alerts.',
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
            const rest = 'incident' in subject && preview.targets > 1
                ? `Once half of these hosts are back, the silence ends${after(preview)}, and those that are still down alert again. Until then it has no time limit.`
                : 'The silence has no time limit: nothing reminds you while the host stays down.';
            const which = 'incident' in subject ? 'The incident' : 'An open incident of only this host';
            const effects = [
                `${which} closes${after(preview)}, and the pager is told that it is resolved, although it is not. To keep the page open, acknowledge it in the pager instead.`,
                rest,
                `A host that was silent and answers again leaves the silence${after(preview)}, even if its services have not started.`,
                'A host that recovers and fails again alerts as usual. No restart or other command starts for what is silenced. Reports count the downtime.',
            ];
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
 * Returns the button that ends a window, or removes one that has not begun.
 * @param {Window} window
 * @returns {HTMLElement}
 */
export function endButton(window) {
    const { id, hosts, reason, author, planned, cron } = window;
    const verb = planned ? 'Remove' : 'End';
    const ending = `Hosts that are still down alert, and commands can start for them.${cron ? ' The window begins again at its next time.' : ''}`;
    const removal = cron ? 'It is removed for good, with all its repetitions.' : 'It will not begin.';
    const button = changeButton(verb, {
        title: `${verb} the maintenance of ${hosts}`,
        verb: `${verb} maintenance`,
        fields: [],
        preview: async () => ({ extent: `This covers ${describe(window)}.`, effects: [`Reason: ${withAuthor(reason, author)}`, planned ? removal : ending] }),
        command: () => ['maintenance', planned ? 'cancel' : 'end', id],
        async make() {
            const [ended] = await send('DELETE', `maintenance/${encodeURIComponent(id)}?planned=${planned}`);
            return { ...ended, text: planned ? 'The maintenance is removed.' : 'The maintenance has ended.' };
        },
    });
    button.ariaLabel = `${verb} the maintenance of ${hosts}`;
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
