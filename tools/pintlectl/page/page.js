// Asks the command for its state, and draws it. Drawing does not wait for an answer, so what is
// on the screen also ages when the command hangs.
import {el, patch} from './dom.js';
import {gapsOf} from './gaps.js';
import {clusterOf} from './model.js';
import {plots} from './plot.js';
import * as sections from './sections.js';
import {CURRENT_MS} from './state.js';

/** @typedef {import('./state.js').Fault} Fault */
/** @typedef {{level: string, verdict: string, id: string, body: import('./dom.js').Child[]}} View */

const ASK_EVERY_MS = 500;
const ASK_TIMEOUT_MS = 5000;

/** @type {import('./state.js').State | null} */
let state = null;
let askedAt = moment();
let started = {command: 'pintlectl', port: 0}; // it outlasts the state
/** @type {number | null} */
let pointer = null;

function moment() {
    return {steady: performance.now(), wall: Date.now()};
}

/** One clock stops while the computer sleeps, and the other can be set back. */
function ageMs() {
    return Math.max(performance.now() - askedAt.steady, Date.now() - askedAt.wall);
}

/**
 * @param {string} verdict
 * @param {Fault[]} faults
 * @returns {View}
 */
function blankView(verdict, faults) {
    return {level: faults[0]?.level ?? 'idle', verdict, id: '', body: [sections.faultList(faults)]};
}

/**
 * @param {import('./state.js').State} state
 * @returns {View}
 */
function clusterView(state) {
    const {faults, unchecked, advice} = state;
    const cluster = clusterOf(state, ageMs());
    // Only the metrics show failed backups and slow disks.
    const isSettled = cluster.leader && cluster.isListed && unchecked.length === 0 &&
        cluster.members.every(member => member.status && member.metrics);
    const [level, verdict] = faults.length > 0
        ? [faults[0].level, faults.length === 1 ? '1 fault' : `${faults.length} faults`]
        : isSettled ? ['good', 'Healthy'] : ['idle', 'Not all is known'];
    return {level, verdict, id: cluster.id, body: [
        sections.faultList([...faults, ...unchecked, ...advice]),
        sections.summary(cluster),
        sections.memberTable(cluster),
        plots(cluster, pointer),
        el('div.pair', sections.space(cluster), sections.clients(cluster)),
        el('div.pair', sections.alarms(cluster), sections.backups(cluster)),
        sections.gapList(gapsOf(cluster)),
    ]};
}

/** @returns {View} */
function view() {
    if (ageMs() > CURRENT_MS.state) {
        return blankView('Disconnected', [{level: 'bad', title: 'The dashboard command does not answer',
            detail: 'This says nothing about the cluster.',
            fix: 'If it has ended, start it again and open the new address.',
            commands: [`${started.command} dashboard${started.port ? ` --port ${started.port}` : ''}`]}]);
    }
    return state ? clusterView(state) : blankView('Asking', []);
}

/** @param {View} view */
function show({level, verdict, id, body}) {
    const part = (/** @type {string} */ name) => /** @type {Element} */ (document.querySelector(name));
    // A hidden tab's timers are slowed, so its title would be out of date.
    document.title = document.hidden ? 'Pintle' : `${verdict} · Pintle`;
    patch(part('#verdict'), [sections.badge(level, verdict)]);
    patch(part('#cluster'), [el('span', id && `cluster ${id}`)]);
    patch(part('main'), Array.from(el('main', body).childNodes));
}

function draw() {
    try {
        show(view());
    } catch (error) {
        show(blankView('Error', [{level: 'bad', title: 'The page cannot show the state',
            detail: String(error), fix: 'Use the command line, and report this error.',
            commands: [`${started.command} status`]}]));
    }
}

function drawIfOverdue() {
    if (!document.hidden && ageMs() > 2 * ASK_EVERY_MS) {
        draw();
    }
}

async function keepAsking() {
    const start = moment();
    const control = new AbortController();
    const timeout = setTimeout(() => control.abort(), ASK_TIMEOUT_MS);
    try {
        if (!document.hidden) {
            state = await (await fetch('state', {signal: control.signal})).json();
            started = state ?? started;
            askedAt = start;
            draw();
        }
    } catch {
        // The state grows old, and the view says so.
    }
    clearTimeout(timeout);
    setTimeout(keepAsking, ASK_EVERY_MS);
}

/** @param {PointerEvent} event */
function onPointer({target, clientX}) {
    const box = target instanceof Element ? target.closest('.chart svg')?.getBoundingClientRect() : null;
    const before = pointer;
    pointer = box ? Math.min(Math.max((clientX - box.left) / box.width, 0), 1) : null;
    if (pointer !== before) {
        draw();
    }
}

/**
 * Selects a command that gets the focus, so that the keyboard can copy it.
 * @param {FocusEvent} event
 */
function onFocus({target}) {
    if (target instanceof Element && target.matches('code, kbd')) {
        getSelection()?.selectAllChildren(target);
    }
}

function onVisibility() {
    if (!document.hidden && ageMs() > CURRENT_MS.state) {
        state = null;
        askedAt = moment();
    }
    draw();
}

document.addEventListener('focusin', onFocus);
document.addEventListener('pointermove', onPointer);
document.documentElement.addEventListener('pointerleave', onPointer);
document.addEventListener('visibilitychange', onVisibility);
setInterval(drawIfOverdue, ASK_EVERY_MS);
draw();
keepAsking();
