// Commands to copy into a terminal, for those who may not make changes in the page.

import { element } from './text.js';

/** The port that a command reaches without `--url`. */
const DEFAULT_PORT = '9862';

/**
 * Returns a command with a button that copies it, or a note if it would not be safe to paste.
 * @param {string[]} words The arguments of `heartprobe`.
 * @param {boolean} needsRoot With users, a password counts and the account does not.
 * @returns {HTMLElement}
 */
export function commandToCopy(words, needsRoot) {
    // A link can supply these words, and a terminal obeys control characters even between quotes.
    if (words.some((word) => /\p{Cc}/u.test(word))) {
        return element('p', { className: 'failure' }, 'There is no command to copy, because it would contain control characters.');
    }
    const code = element('code', {}, [...(needsRoot ? ['sudo'] : []), 'heartprobe', ...words, ...urlWords(needsRoot)].map(quoted).join(' '));
    const button = element('button', { type: 'button' }, 'Copy');
    button.addEventListener('click', () => {
        getSelection()?.selectAllChildren(code);
        // `navigator.clipboard` is missing on plain HTTP.
        button.textContent = document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C';
    });
    return element('p', { className: 'command' }, code, ' ', button);
}

/**
 * Returns the arguments that lead a command to this monitor.
 * @param {boolean} needsRoot
 * @returns {string[]}
 */
function urlWords(needsRoot) {
    const { origin, protocol, hostname, port, pathname } = new URL('.', document.baseURI);
    if (!needsRoot) {
        return ['--url', origin + pathname.slice(0, -1)];
    }
    // Only local accounts may set maintenance, so a remote address or a proxy would be refused.
    const isLocal = ['127.0.0.1', 'localhost', '[::1]'].includes(hostname) && pathname === '/';
    return isLocal && (protocol !== 'http:' || port !== DEFAULT_PORT) ? ['--url', origin] : [];
}

/**
 * Quotes a word for a POSIX shell. Names come from the inventory, and can contain anything.
 * @param {string} word
 * @returns {string}
 */
function quoted(word) {
    return /^[\w./:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
