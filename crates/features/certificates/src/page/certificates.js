// The certificates that expire next.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { stateMark } from './states.js';
import { table } from './table.js';
import { element, hostName, number, showParts } from './text.js';

/** The state of a host whose colour each state has. */
const COLOURS = { valid: 'up', warning: 'overloaded', critical: 'dead', expired: 'dead' };

/** How many targets a row names. */
const NAMED = 3;

const DATE = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short', hourCycle: 'h23' });

const page = document.querySelector('#page');

/** @typedef {{ subject: string, issuer: string, intermediate: boolean, root: boolean, fingerprint: string, expires: string,
 *     days_left: number, state: string, target_count: number, targets: { group: string, target: string }[] }} Certificate */

/**
 * Asks for the certificates that expire next.
 * @returns {Promise<{ certificates: Certificate[], total: number }>}
 */
export function load() {
    return ask('certificates');
}

/**
 * Shows what was answered.
 * @param {{ certificates: Certificate[], total: number }} answer
 */
export function show({ certificates, total }) {
    const more = total - certificates.length;
    const rest = more > 0 ? `${number(more)} more expire later.` : '';
    const note = total === 0 ? 'No TLS or HTTPS target has shown a valid certificate yet.' : rest;
    showParts(page, [
        [0, () => element('h1', {}, 'Certificates')],
        [certificates, () => table('Next to expire', ['State', 'Subject', 'Expires', 'Issuer', 'Targets'], certificates.map(row))],
        [note, () => element('p', { className: 'note' }, note)],
    ]);
}

/**
 * @param {Certificate} certificate
 * @returns {(string | HTMLElement)[]}
 */
function row(certificate) {
    const { state, subject, issuer, intermediate, fingerprint } = certificate;
    const role = certificate.root ? 'root' : 'intermediate';
    const name = element('span', { title: `SHA-256 ${fingerprint}…` }, intermediate ? `${subject} (${role})` : subject);
    return [stateMark(COLOURS[state], state), name, expiry(certificate), issuer, targetLinks(certificate)];
}

/**
 * @param {Certificate} certificate
 * @returns {HTMLElement}
 */
function expiry({ expires, days_left: days, state }) {
    const left = ['within a day', 'in 1 day'][days] ?? `in ${number(days)} days`;
    const soon = state === 'expired' ? null : element('span', { className: 'age' }, left);
    return element('time', { dateTime: expires, title: expires }, DATE.format(new Date(expires)), ' ', soon);
}

/**
 * @param {Certificate} certificate
 * @returns {HTMLElement}
 */
function targetLinks({ targets, target_count: count }) {
    const links = targets.slice(0, NAMED).map((id) => element('a', { href: addressOf(id) }, hostName(id)));
    const more = count > links.length ? ` and ${number(count - links.length)} more` : null;
    return element('span', {}, ...links.flatMap((link) => [', ', link]).slice(1), more);
}
