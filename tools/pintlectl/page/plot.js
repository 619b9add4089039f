// The plots: one line for each member, broken wherever the member gave no metrics.
import {el, having} from './dom.js';
import {duration, latency, orUnknown, rate} from './format.js';
import {latest} from './model.js';

/** @typedef {import('./model.js').Cluster} Cluster */
/** @typedef {import('./model.js').Member} Member */

/**
 * @typedef {object} Plot
 * @property {string} title
 * @property {string} unit
 * @property {1 | 2 | 3} column of a Point
 * @property {(n: number) => string} format
 * @property {number} least the lowest top of the axis
 */

/** @type {Plot[]} */
const PLOTS = [
    {title: 'Requests', unit: 'key-value calls per second', column: 1, format: rate, least: 10},
    {title: 'Latency', unit: 'mean, inside the member', column: 2, format: latency, least: 1e-4},
    {title: 'Sync time', unit: 'mean, of the log', column: 3, format: latency, least: 1e-4},
];

const SPANS_MS = [60000, 120000, 300000];
const GAP_MS = 3500; // TRENDS_GAP_MS of dashboard_metrics.h
const WIDTH = 600;
const HEIGHT = 200;

/**
 * A round number at or above `n` whose half is round too.
 * @param {number} n
 */
function axisTop(n) {
    const power = 10 ** Math.floor(Math.log10(n));
    return power * ([1, 2, 3, 4, 6, 8].find(step => step * power >= n) ?? 10);
}

/**
 * The stretches of a member's line, as times and values.
 * @param {Member} member
 * @param {Plot} plot
 * @param {number} from
 */
function stretchesOf({points}, {column}, from) {
    /** @type {[number, number][][]} */
    const stretches = [];
    let previous = -Infinity;
    for (const point of points) {
        const value = point[column];
        if (value !== null && point[0] >= from) {
            if (point[0] - previous > GAP_MS) {
                stretches.push([]);
            }
            stretches[stretches.length - 1].push([point[0], value]);
            previous = point[0];
        }
    }
    return stretches;
}

/**
 * @param {Member} member
 * @param {[string, string][]} stretch coordinates
 */
function line({color}, stretch) {
    const path = `M${stretch.join('L')}h0`; // h0 makes a lone point a dot
    const floor = `V${HEIGHT}H${stretch[0][0]}Z`;
    return [having(el(`path.area.c${color}`), {d: path + floor}),
        having(el(`path.line.c${color}`), {d: path})];
}

/**
 * @param {Plot} plot
 * @param {Cluster} cluster
 * @param {number} spanMs
 * @param {number | null} pointer
 */
function figure(plot, {members, now}, spanMs, pointer) {
    const from = now - spanMs;
    const lines = members.map(member => ({member, stretches: stretchesOf(member, plot, from)}));
    const values = lines.flatMap(({stretches}) => stretches.flat().map(([, value]) => value));
    const top = axisTop(Math.max(plot.least, ...values));
    const paths = lines.flatMap(({member, stretches}) => stretches.flatMap(stretch => line(
        member, stretch.map(([time, value]) => [
            ((time - from) / spanMs * WIDTH).toFixed(1), ((1 - value / top) * HEIGHT).toFixed(1)]))));
    /** @param {Member} member */
    const shown = member => pointer === null ? latest(member, plot.column, now)
        : member.points.find(([time]) => Math.abs(time - from - pointer * spanMs) <= 600)?.[plot.column];
    const x = (pointer ?? 0) * WIDTH;
    const svg = el('svg',
        [0, HEIGHT / 2, HEIGHT].map(y => having(el('line.grid'), {x2: WIDTH, y1: y, y2: y})),
        paths, pointer !== null && having(el('line.cursor'), {x1: x, x2: x, y2: HEIGHT}));
    return el('section.card.plot',
        el('header', el('h2', plot.title), el('p',
            pointer === null ? plot.unit : `${Math.round((1 - pointer) * spanMs / 1000)} s ago`)),
        el('div.chart',
            el('div.y', [plot.format(top), plot.format(top / 2), '0'].map(text => el('span', text))),
            having(svg, {viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none',
                role: 'img', 'aria-label': `${plot.title} of each member`}),
            el('div.x', el('span', `${duration(spanMs / 1000)} ago`), el('span', 'now'))),
        el('ul.legend', members.map(member => el(`li.c${member.color}`,
            el('i.swatch'), el('bdi', member.name), el('b', orUnknown(shown(member), plot.format))))));
}

/**
 * @param {Cluster} cluster
 * @param {number | null} pointer where the mouse is on the time axis, from 0 to 1
 */
export function plots(cluster, pointer) {
    const oldest = Math.min(...cluster.members.map(member => member.points[0]?.[0] ?? Infinity));
    const spanMs = SPANS_MS.find(span => cluster.now - oldest <= 2 * span) ?? Math.max(...SPANS_MS);
    return el('div.plots', PLOTS.map(plot => figure(plot, cluster, spanMs, pointer)));
}
