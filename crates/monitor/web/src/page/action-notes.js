// What actions have done to hosts: drained, restarted, or held back by a limit.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { element, hostName, number, update } from './text.js';
import { clockTime } from './time-zone.js';

/** @typedef {{ rule: string, effect: string, since?: string, last?: string, repeated?: boolean, text: string }} Action */
/** @typedef {{ count: number, targets: { group: string, target: string }[] }} Drained */

/** The summary counts the whole fleet, so its answer serves for this long, ms, unless it names a drained host. */
const FRESH = 30_000;

const line = /** @type {HTMLElement} */ (document.querySelector('#drained'));

let asked = -Infinity;

/**
 * Returns what was done with its time, such as `rule restart ran twice, last at 12:54`.
 * @param {{ text: string, since?: string, last?: string, repeated?: boolean }} action
 * @returns {string}
 */
export function actionSentence({ text, since, last, repeated }) {
    if (since) {
        return `${text} since ${clockTime(since)}`;
    }
    return last ? `${text}${repeated ? ', last' : ''} at ${clockTime(last)}` : text;
}

/**
 * Returns a note for each action, such as `drained since 12:51`.
 * @param {{ actions?: Action[] }} host
 * @returns {(string | HTMLElement)[]}
 */
export function actionNotes({ actions = [] }) {
    return actions.flatMap((action) => [
        ' ',
        element('span', { className: 'action', title: `The rule ${action.rule}` }, actionSentence(action)),
    ]);
}

/**
 * Names the hosts that are up but drained, which no list of failures has.
 * @param {boolean} isWanted Whether the view is the whole fleet.
 */
export async function showDrained(isWanted) {
    line.hidden = !isWanted;
    if (!isWanted || performance.now() - asked < (line.textContent ? 0 : FRESH)) {
        return;
    }
    // No second request begins while this one is under way.
    asked = Infinity;
    /** @type {{ up_but_drained?: Drained } | null} */
    const summary = await ask('summary').catch(() => null);
    asked = performance.now();
    const drained = summary?.up_but_drained;
    if (summary) {
        update(line, drained ? [[JSON.stringify(drained), () => sentence(drained)]] : []);
    }
}

/**
 * @param {Drained} drained
 * @returns {HTMLElement}
 */
function sentence({ count, targets }) {
    // The inferred type of `addressOf` requires every part of a view.
    const links = targets.flatMap((host) => [', ', element('a', { href: addressOf(/** @type {any} */ (host)) }, hostName(host))]);
    const more = count > targets.length ? ` and ${number(count - targets.length)} more` : '';
    return element('span', {}, element('b', {}, count === 1 ? '1 host is' : `${number(count)} hosts are`, ' up but drained'), ': ', ...links.slice(1), more);
}
