// What one must know before one believes the rest of the page.

import { element, number, update } from './text.js';

export const UNFIT_REASONS = {
    'link-down': 'a network interface is down',
    'receive-overflow': 'packets were lost because a buffer was full',
    'behind-schedule': 'it pings less often than configured',
    stalled: 'one of its threads hangs',
};

// An outage of a site can be a mass failure in each of thousands of groups.
const MAX_MASS_FAILURES = 3;

const list = document.querySelector('#warnings');

/** Shows what is wrong in an answer of `/api/v1/monitor`. A view that has more urgent news shows the `warningList` itself. */
export function showBanners(monitor, isOnTop) {
    document.body.classList.remove('old');
    warn(isOnTop ? warningsOf(monitor) : []);
}

/** Returns a list of these warnings. */
export function warningList(warnings) {
    return element('ul', { className: 'warnings', ariaLabel: 'Warnings about the monitor' }, ...warnings.map(item));
}

/** Returns each warning with the address of the view that tells more. */
export function warningsOf(monitor) {
    const why = monitor.unfit_reasons.map((reason) => UNFIT_REASONS[reason] ?? reason).join(', ');
    const total = monitor.mass_failures.length;
    return [
        !monitor.fit && [`This monitor cannot judge all hosts${why && `: ${why}`}.`, 'monitor'],
        monitor.quorum === false && [
            'This monitor does not hear most monitors of its cluster. Until it does, no host becomes dead.',
            'cluster',
        ],
        ...monitor.mass_failures.slice(0, MAX_MASS_FAILURES).map((failure) => [`${failure}.`, '?state=dead']),
        total > MAX_MASS_FAILURES && [`${MAX_MASS_FAILURES} of ${number(total)} mass failures are shown.`, '?state=dead'],
        monitor.actions_held && ['Actions are held: nothing is taken out of service or restarted. Pages still go out.', 'monitor'],
        ...[...monitor.actions_failing ?? [], ...monitor.actions_limited ?? []].map((note) => [`The ${note}.`]),
        monitor.config.error && ['The last reload failed. The configuration from before is still in use.', 'monitor'],
        monitor.sources.some(({ error }) => error) && ['Not all lists of targets can be read: hosts may be missing.', 'monitor'],
    ].filter(Boolean);
}

/** Says why the page has had no news since then, so that nobody takes it for the present. */
export function showSilence(last, error) {
    // Who has scrolled down sees it, too.
    document.body.classList.add('old');
    const time = last?.toLocaleTimeString(undefined, { hourCycle: 'h23' });
    const refusal = {
        401: 'The monitor no longer accepts your login. Reload the page to log in again',
        403: `The monitor refuses this page: ${error.message}`,
    }[error.cause];
    if (refusal) {
        warn([[`${refusal}.${time ? ` What you see is from ${time}.` : ''}`]]);
    } else {
        warn([[`The monitor does not answer${time ? ` since ${time}. What you see is from then` : ''}.`]]);
    }
}

function warn(warnings) {
    update(
        list,
        warnings.map((warning) => [warning[0], () => item(warning)]),
    );
}

function item([text, address]) {
    return element('li', {}, address ? element('a', { href: address }, text) : text);
}
