// Elements, numbers and times as people read them.

const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium', hourCycle: 'h23' });
const DAY = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const NUMBER = new Intl.NumberFormat('en');

/** Creates an element with these properties and children. Texts are never read as HTML. */
export function element(name, properties = {}, ...children) {
    const created = Object.assign(document.createElement(name), properties);
    created.append(...children.filter((child) => child !== null));
    return created;
}

/**
 * Gives `parent` these children: pairs of a text that changes whenever they do, and a function that creates them. Those that have not
 * changed stay, with the selection and the focus in them.
 */
export function update(parent, children) {
    const focused = document.activeElement;
    const known = new Map([...parent.children].map((child) => [child.signature, child]));
    const next = children.map(([signature, create]) => known.get(signature) ?? Object.assign(create(), { signature }));
    if (next.length === known.size && next.every((child, index) => child === parent.children[index])) {
        return;
    }
    const hadFocus = parent.contains(focused);
    parent.replaceChildren(...next);
    if (hadFocus) {
        // Without its element, the keyboard would begin again at the top of the page.
        (parent.contains(focused) ? focused : parent.closest('main'))?.focus({ preventScroll: true });
    }
}

/** The same for parts of a page, each with the data that it shows. Their ages may change without it. */
export function showParts(parent, parts) {
    const withoutAges = (name, value) => (name.endsWith('age_seconds') ? undefined : value);
    update(
        parent,
        parts.map(([data, create], place) => [place + JSON.stringify(data, withoutAges), () => partOrError(create)]),
    );
}

function partOrError(create) {
    try {
        return create();
    } catch (error) {
        console.error(error);
        return element('p', { className: 'failure', role: 'alert' }, `Cannot show this part: ${error.message}`);
    }
}

/** Returns whether the style sheet uses its layout for phones. */
export function isPhone() {
    return matchMedia('(max-width: 800px)').matches;
}

/** Writes a number with commas: 1,048,576. */
export function number(value) {
    return NUMBER.format(value);
}

/** Writes a short time, given in seconds, as milliseconds. */
export function milliseconds(seconds) {
    const value = 1000 * seconds;
    return `${value < 100 ? Number(value.toPrecision(2)) : number(Math.round(value))} ms`;
}

/** Writes a duration of so many seconds in its largest units. */
export function duration(seconds) {
    const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
    if (minutes < 1) {
        return `${Math.max(0, Math.floor(seconds))} s`;
    }
    if (hours < 1) {
        return `${minutes} min`;
    }
    return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

/** Shows since when something holds: the time of day here, and how long ago that is, which `updateAges` keeps right. */
export function since({ since: time, age_seconds: told }) {
    const date = new Date(time);
    // The clock of this machine may be wrong.
    const age = told ?? (Date.now() - date) / 1000;
    const shown = (age < 12 * 3600 ? TIME : DAY).format(date);
    const ago = element('span', { className: 'age' }, duration(age));
    ago.dataset.since = Date.now() - age * 1000;
    return element('time', { dateTime: time, title: time }, shown, ' ', ago);
}

/** Updates all ages on the page. */
export function updateAges() {
    for (const age of document.querySelectorAll('[data-since]')) {
        age.textContent = duration((Date.now() - age.dataset.since) / 1000);
    }
}

/**
 * Returns the name of a host, with its group if another group has that name too.
 * @param {{ group: string, target: string, ambiguous?: boolean }} host
 * @returns {string}
 */
export function hostName({ group, target, ambiguous }) {
    return ambiguous ? `${group}/${target}` : target;
}

/**
 * Returns a cause without the name of the service before a failed check, for a row that has the name.
 * @param {string} service
 * @param {string} cause
 * @returns {string}
 */
export function serviceCause(service, cause) {
    return cause.startsWith(`${service}: `) ? cause.slice(service.length + 2) : cause;
}

/**
 * Returns the reason of a maintenance window with its author, as the commands show them.
 * @param {string} reason
 * @param {?string} [author]
 * @returns {string}
 */
export function withAuthor(reason, author) {
    return author ? `${reason} (added by ${author})` : reason;
}
