// Commands to copy into a terminal, for those who may not make changes in the page.

import { element } from './text.js';

/** The port that a command reaches without `--url`. */
const DEFAULT_PORT = '9862';

/**
 * Returns a command with a button that copies it.
 * @param {string[]} words The arguments of `heartprobe`.
 * @param {boolean} needsRoot With users, a password counts and the account does not.
 * @returns {HTMLElement}
 */
export function commandToCopy(words, needsRoot) {
    const root = new URL(document.baseURI);
    // By default only local accounts may set maintenance, so a remote address or a proxy would be refused.
    const isLocal = ['127.0.0.1', 'localhost', '[::1]'].includes(root.hostname) && root.pathname === '/';
    const url = isLocal && root.port !== DEFAULT_PORT ? ['--url', root.origin] : [];
    const code = element('code', {}, [...(needsRoot ? ['sudo'] : []), 'heartprobe', ...words, ...url].map(quoted).join(' '));
    const button = element('button', { type: 'button' }, 'Copy');
    button.addEventListener('click', () => {
        getSelection()?.selectAllChildren(code);
        // `navigator.clipboard` is missing on plain HTTP.
        button.textContent = document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C';
    });
    return element('p', { className: 'command' }, code, ' ', button);
}

/**
 * Quotes a word for a POSIX shell. Names come from the inventory, and can contain anything.
 * @param {string} word
 * @returns {string}
 */
function quoted(word) {
    return /^[\w./:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
