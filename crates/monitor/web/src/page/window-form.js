// The dialog that changes maintenance. It lies outside the views, so that their updates keep what was typed.

import { Problem, send, withoutCommands } from './api.js';
import { commandToCopy } from './command.js';
import { element } from './text.js';
import { withLocalTimes } from './time-zone.js';

/** @typedef {{ user: ?string, operator: boolean }} Rights */
/** @typedef {Record<string, string>} Values What was typed, by the name of its field. */
/** @typedef {{ notices?: string[], warning?: string }} Remarks */
/** @typedef {{ name: string, label: string, value?: string, placeholder?: string, required?: boolean }} Field */

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} verb The text of the button that makes it.
 * @property {Field[]} fields
 * @property {() => Promise<{ extent: string, effects: string[] }>} preview Says how many hosts it covers, and what follows.
 * @property {(values: Values) => string[]} command The arguments of `heartprobe` that do the same.
 * @property {(values: Values) => Promise<Remarks & { text: string }>} make
 */

/** Another site could lay its own content over a frame, and so guide the clicks in it. */
const IS_FRAMED = window.top !== window.self;

/** @type {Rights} */
let rights = { user: null, operator: false };

/**
 * Notes what this client may do.
 * @param {Rights} monitor The answer of `/api/v1/monitor`.
 */
export function setRights({ user, operator }) {
    rights = { user, operator };
}

/**
 * Returns a button that opens the dialog for a change.
 * @param {string} text
 * @param {Change} change
 * @returns {HTMLElement}
 */
export function changeButton(text, change) {
    return element('button', { type: 'button', className: 'change', ariaHasPopup: 'dialog', onclick: () => new ChangeDialog(change).open() }, text);
}

class ChangeDialog {
    /** It gets the focus first. In a field, a phone's keyboard would hide it, and on a button a key that is still down would act. */
    extent = element('p', { className: 'extent', role: 'status', tabIndex: -1, autofocus: true }, 'Counting the hosts…');
    effects = element('ul');
    refusal = element('p', { className: 'failure', role: 'alert', hidden: true });
    instead = element('div', { className: 'instead' });
    submit = element('button', { className: 'primary' });
    cancel = element('button', { type: 'button', className: 'close' }, 'Close');
    dialog = element('dialog');

    /** Whether the change can be made now: its hosts are counted, and it is neither under way nor made. */
    isReady = false;

    /** @param {Change} change */
    constructor(change) {
        this.change = change;
        const inputs = change.fields.map(({ label, ...input }) => element('label', {}, label, element('input', { ...input, autocomplete: 'off' })));
        this.buttons = element('p', { className: 'buttons' }, this.submit, this.cancel);
        this.form = element('form', {}, this.extent, this.effects, ...inputs, this.refusal, this.instead, this.buttons);
        this.submit.textContent = change.verb;
        this.dialog.ariaLabel = change.title;
        this.dialog.append(element('h2', {}, change.title), this.form);
    }

    async open() {
        const { dialog, form } = this;
        const opener = document.activeElement;
        const close = () => dialog.close();
        // The second click of a double click must not hit what has appeared under the pointer.
        dialog.addEventListener('click', ignoreRepeatedClick, true);
        dialog.addEventListener('close', () => {
            removeEventListener('popstate', close);
            dialog.remove();
            // The change may have replaced the button that opened it.
            if (!opener?.isConnected) {
                /** @type {?HTMLElement} */ (document.querySelector('main:not([hidden])'))?.focus({ preventScroll: true });
            }
        });
        addEventListener('popstate', close);
        this.cancel.addEventListener('click', close);
        form.addEventListener('submit', (/** @type {Event} */ event) => {
            event.preventDefault();
            this.make();
        });
        this.setReady(false);
        document.body.append(dialog);
        dialog.showModal();
        try {
            const obstacle = await findObstacle();
            if (obstacle) {
                this.offerCommand(obstacle);
            }
            const { extent, effects } = await this.change.preview();
            this.extent.textContent = extent;
            this.effects.append(...effects.map((effect) => element('li', {}, effect)));
            this.setReady(this.submit.isConnected);
        } catch (error) {
            this.extent.textContent = 'The hosts cannot be counted.';
            this.refuse(error instanceof Problem ? withoutCommands(error.message) : 'The monitor does not answer. Close this, and try again.');
        }
    }

    async make() {
        if (!this.isReady) {
            return;
        }
        const values = this.values();
        const empty = this.change.fields.find(({ name, required }) => required && !values[name]);
        if (empty) {
            this.refuse(`Fill in the ${empty.name}.`);
            return;
        }
        this.setReady(false);
        this.refusal.hidden = true;
        this.submit.textContent = 'Waiting for the monitor…';
        try {
            const { text, notices = [], warning } = await this.change.make(values);
            const remarks = [...notices, ...(warning ? [warning] : [])].map((remark) => element('p', { className: 'failure' }, `Note: ${withLocalTimes(remark)}.`));
            this.submit.remove();
            this.extent.textContent = text;
            this.form.replaceChildren(this.extent, ...remarks, this.buttons);
            this.cancel.focus();
        } catch (error) {
            if (error instanceof Problem && ![502, 504].includes(Number(error.cause))) {
                this.refuse(`Refused: ${withoutCommands(error.message)}`);
                this.submit.textContent = this.change.verb;
                this.setReady(true);
            } else {
                // The monitor may still make the change, so a second attempt could make it twice.
                this.refuse('The monitor did not answer, but may still make the change. Look at the tab Maintenance before you try again.');
                this.submit.remove();
                this.cancel.focus();
            }
        }
        dispatchEvent(new Event('maintenancechange'));
    }

    /**
     * Replaces the button by the command, which follows what is typed.
     * @param {HTMLElement} obstacle
     */
    offerCommand(obstacle) {
        const { user } = rights;
        const lead = user === null ? ['On the monitor, run:'] : ['An operator can run this with their ', flag('--http.config.file'), ':'];
        const show = () => this.instead.replaceChildren(element('p', {}, ...lead), commandToCopy(this.change.command(this.values()), user === null), obstacle);
        this.submit.remove();
        this.form.addEventListener('input', show);
        show();
    }

    /** @returns {Values} */
    values() {
        return Object.fromEntries([...new FormData(this.form)].map(([name, value]) => [name, String(value).trim()]));
    }

    /** @param {boolean} isReady */
    setReady(isReady) {
        this.isReady = isReady;
        // A button that is really disabled would lose the focus.
        this.submit.ariaDisabled = String(!isReady);
    }

    /** @param {string} text */
    refuse(text) {
        this.refusal.textContent = text;
        this.refusal.hidden = false;
        this.refusal.scrollIntoView({ block: 'nearest' });
    }
}

/** @param {MouseEvent} event */
function ignoreRepeatedClick(event) {
    if (event.detail > 1) {
        event.preventDefault();
        event.stopPropagation();
    }
}

/**
 * @param {string} name
 * @returns {HTMLElement}
 */
function flag(name) {
    return element('code', { className: 'flag' }, name);
}

/** @returns {Promise<?HTMLElement>} A note on how to get the right to make changes, if this page lacks it. */
async function findObstacle() {
    /** @param {(string | HTMLElement)[]} words */
    const line = (...words) => element('p', { className: 'note' }, ...words);
    if (IS_FRAMED) {
        return line('A frame cannot make changes. ', element('a', { href: location.href, target: '_blank' }, 'Open this page in its own tab'), ' to do it here.');
    }
    if (rights.user !== null) {
        return rights.operator ? null : line(`To do this here, have ${rights.user} added to operators in the monitor’s `, flag('--web.config.file'), '.');
    }
    // Without users it depends on the account of the browser, and on the proxies in between.
    try {
        await send('POST', 'permission');
        return null;
    } catch (error) {
        if (error instanceof Problem && error.cause === 403) {
            return line(`This browser cannot do it: ${error.message}.`);
        }
        throw error;
    }
}
