// Commands to copy into a terminal. The page itself changes nothing.

import { element } from './text.js';

/** The port that a command reaches without `--url`. */
const DEFAULT_PORT = '9862';

/**
 * Returns the command that silences what is down now, with a button that copies it. A timed window
 * would also hide the next failure of a host that works.
 * @param {string[]} hosts The arguments that select the hosts.
 * @returns {HTMLElement}
 */
export function maintenanceCommand(hosts) {
    // By default only local accounts may set maintenance, so a remote address would be refused.
    const needsUrl = ['127.0.0.1', 'localhost', '[::1]'].includes(location.hostname) && location.port !== DEFAULT_PORT;
    const url = document.baseURI.replace(/\/$/, '');
    const words = [...hosts, '--until-up', '--reason', 'repair', ...(needsUrl ? ['--url', url] : [])];
    const code = element('code', {}, `sudo heartprobe maintenance add ${words.map(quoted).join(' ')}`);
    const button = element('button', { type: 'button' }, 'Copy');
    button.addEventListener('click', () => {
        getSelection()?.selectAllChildren(code);
        // `navigator.clipboard` is missing on plain HTTP.
        button.textContent = document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C';
    });
    const effect = ' Once you run it, what is down now will not page until it is up again, however long that takes. Everything else still pages.';
    return element('span', { className: 'command' }, 'On the monitor, run ', code, ' ', button, effect);
}

/**
 * Quotes a word for a POSIX shell. Names come from the inventory, and can contain anything.
 * @param {string} word
 * @returns {string}
 */
function quoted(word) {
    return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
