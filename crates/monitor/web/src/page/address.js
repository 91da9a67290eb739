// The address bar holds the view, so that it can be sent to a colleague.

const ROOT = new URL(document.baseURI);

/** The pages beside that of the fleet, by the first part of their paths. */
const PAGES = ['targets', ...Array.from(document.querySelectorAll('#views a'), (link) => link.dataset.page)].filter((page) => page !== 'fleet');

/** Returns what the address asks for: a page, and what it shows, in the words of the API's parameters. */
export function currentView() {
    const [page, group, target] = location.pathname.slice(ROOT.pathname.length).split('/').map(decoded);
    const parameters = new URLSearchParams(location.search);
    if (page === 'targets') {
        return { page, group: group ?? parameters.get('group') ?? '', target: target ?? parameters.get('target') ?? '', since: parameters.get('since') ?? '', until: parameters.get('until') ?? '' };
    }
    if (page === 'incidents' && group) {
        return { page: 'incident', incident: group, since: parameters.get('since') ?? '', until: parameters.get('until') ?? '' };
    }
    const names = ['group', 'label', 'state', 'text', 'maintenance', 'by', 'since', 'until', 'job', 'service', 'period', 'zone', 'objective', 'from', 'to', 'of', 'order', 'skip', 'sort', 'heat', 'host', 'after'];
    const filters = Object.fromEntries(names.map((name) => [name, parameters.get(name) ?? '']));
    return { page: page || 'fleet', ...filters, isWall: parameters.has('wall') };
}

/** Returns the text of a part of the path, which somebody may have written without encoding it, such as `100%`. */
function decoded(part) {
    try {
        return decodeURIComponent(part);
    } catch {
        return part;
    }
}

/** Returns the address of a view; that of the whole fleet without further properties. */
export function addressOf({ page = 'fleet', group, target, label, state, text, maintenance, by, since, until, job, service, from, to, sort, heat, host, incident, isWall }) {
    if (incident) {
        return new URL(`incidents/${encodeURIComponent(incident)}`, ROOT);
    }
    if (target) {
        // Proxies decode, merge or refuse the slashes of a name in the path.
        const hasSlash = `${group}${target}`.includes('/');
        return new URL(hasSlash ? `targets?${new URLSearchParams({ group, target })}` : ['targets', group, target].map(encodeURIComponent).join('/'), ROOT);
    }
    const address = new URL(page === 'fleet' ? '' : page, ROOT);
    for (const [name, value] of Object.entries({ group, label, state, text, maintenance, by, since, until, job, service, from, to, sort, heat, host, wall: isWall && 'on' })) {
        if (value) {
            address.searchParams.set(name, value);
        }
    }
    return address;
}

/** Gives the address of a host or a part of the fleet the time range of the current one, unless it has another. */
export function keepRange(href) {
    const [address, current] = [new URL(href), new URL(location)];
    const hasGraphs = ({ pathname }) => pathname === ROOT.pathname || pathname.startsWith(`${ROOT.pathname}targets`);
    if (hasGraphs(address) && hasGraphs(current) && [null, current.searchParams.get('since')].includes(address.searchParams.get('since'))) {
        for (const name of ['since', 'until', 'at'].filter((name) => current.searchParams.has(name))) {
            address.searchParams.set(name, current.searchParams.get(name));
        }
    }
    return address;
}

/** Returns the selector for a label, with quotes where the value could be read as something else. */
export function selectorOf(name, value) {
    return `${name}=${/[,="']|^[\s~]|\s$/.test(value) ? JSON.stringify(value) : value}`;
}

/** Goes to an address of this page. `replace`: the browser's back button skips the current one. */
export function go(address, replace = false) {
    history[replace ? 'replaceState' : 'pushState'](null, '', address);
    dispatchEvent(new Event('popstate'));
}

/** Calls `show` whenever the view changes. Links within the page do not load it again. */
export function followAddress(show) {
    addEventListener('popstate', show);
    document.addEventListener('click', (event) => {
        const link = event.target.closest?.('a[href]');
        const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey || event.button);
        if (link && !link.target && isPlain && isOurs(new URL(link.href))) {
            event.preventDefault();
            go(link.closest('main') ? keepRange(link.href) : link.href);
            scrollTo(0, 0);
        }
    });
}

function isOurs({ origin, pathname }) {
    const [page] = pathname.slice(ROOT.pathname.length).split('/');
    return origin === ROOT.origin && pathname.startsWith(ROOT.pathname) && (page === '' || PAGES.includes(page));
}
