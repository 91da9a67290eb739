// Keeps what is shown up to date: asks again and again, and at once when the monitor tells of a change.

const STREAM = new URL('api/v1/events/stream', document.baseURI);

/** Time until the monitor is asked again, ms: after a change, usually, while it reports changes, and in the background. */
const WAIT = { changed: 300, usual: 2_000, followed: 5_000, hidden: 15_000 };

/** On a large fleet something changes all the time. The page then rests so many times as long as its last look took. */
const REST = 20;

/** After so many changes the page leaves the stream for a while, so that a mass outage is not sent host by host. */
const MOST_CHANGES = 200;

/**
 * Calls `load` again and again, and `show` with what it returns, or with its error. `isSteady` tells whether only events
 * change what is shown. Returns a function that loads at once: of several calls at a time, only the last one shows something.
 */
export function refresh(load, show, isSteady) {
    let timer = null;
    let turn = 0;
    let hasChanged = false;
    let restUntil = 0;
    const afterChange = () => Math.max(WAIT.changed, restUntil - performance.now());
    const wait = () => {
        if (hasChanged) {
            return afterChange();
        }
        if (document.hidden) {
            return WAIT.hidden;
        }
        return hearsChanges() && isSteady() ? WAIT.followed : WAIT.usual;
    };
    const look = async () => {
        clearTimeout(timer);
        timer = null;
        hasChanged = false;
        turn += 1;
        const thisTurn = turn;
        const began = performance.now();
        const answer = await load().catch((error) => error);
        if (turn === thisTurn) {
            restUntil = performance.now() + Math.min(REST * (performance.now() - began), WAIT.followed);
            timer = setTimeout(look, wait());
            show(answer);
        }
    };
    const hearsChanges = followChanges(() => {
        // If a look is under way, the next one comes soon after it.
        if (timer && !hasChanged) {
            clearTimeout(timer);
            timer = setTimeout(look, afterChange());
        }
        hasChanged = true;
    });
    document.addEventListener('visibilitychange', () => document.hidden || look());
    return look;
}

/**
 * Calls `notice` at each change, for as long as the page is visible: a browser has few connections to one monitor, and pages in the
 * background would take them from the others. Returns a function that tells whether changes are heard.
 */
function followChanges(notice) {
    let stream = null;
    const follow = () => {
        stream?.close();
        stream = document.hidden ? null : new EventSource(STREAM);
        stream?.addEventListener('message', notice);
        stream?.addEventListener('lagged', notice);
        let changes = 0;
        stream?.addEventListener('message', ({ target }) => {
            changes += 1;
            if (changes === MOST_CHANGES) {
                target.close();
                setTimeout(() => target === stream && rejoin(), WAIT.usual);
            }
        });
        stream?.addEventListener('error', ({ target }) => {
            // Browsers connect again by themselves, but not after an answer such as that of a monitor that starts.
            if (target.readyState === EventSource.CLOSED) {
                setTimeout(() => target === stream && follow(), WAIT.usual);
            }
        });
    };
    const rejoin = () => {
        follow();
        stream?.addEventListener('open', notice);
    };
    document.addEventListener('visibilitychange', follow);
    follow();
    return () => stream?.readyState === EventSource.OPEN;
}
