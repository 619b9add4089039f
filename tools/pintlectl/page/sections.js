// The sections of the page, other than the plots.
import {bucketOf} from './bucket.js';
import {el, fill, having} from './dom.js';
import {UNKNOWN, bytes, count, duration, moment, names, orUnknown, percent, rate} from './format.js';
import {backupOf, fullnessOf, hasFault, latest, termOf} from './model.js';

/** @typedef {import('./dom.js').Child} Child */
/** @typedef {import('./state.js').Fault} Fault */
/** @typedef {import('./model.js').Cluster} Cluster */
/** @typedef {import('./model.js').Member} Member */

const CLIENTS_SHOWN = 8;

/**
 * @param {string} id
 * @param {string} title
 * @param {string} note
 * @param {(Child | Child[])[]} children
 */
function card(id, title, note, ...children) {
    return having(el('section.card', el('header', el('h2', title), el('p', note)), ...children), {id});
}

/**
 * @param {string[]} columns titles; one that begins with "#" is that of a number
 * @param {(Child | Child[])[][]} rows
 */
function table(columns, rows) {
    const kinds = columns.map(title => title.startsWith('#') ? '.number' : '');
    const titles = columns.map(title => title.replace('#', ''));
    return el('table',
        el('thead', el('tr', titles.map((title, i) => el(`th${kinds[i]}`, title)))),
        el('tbody', rows.map(row => el('tr', row.map(
            (cell, i) => having(el(`td${kinds[i]}`, cell), {'data-title': titles[i]}))))));
}

/**
 * @param {string} level
 * @param {string} text
 */
export function badge(level, text) {
    return el(`span.badge.${level}`, text);
}

/**
 * Keeps a line from breaking inside a flag, and lets the keyboard select a command in backticks.
 * @param {string} text
 */
function withFlags(text) {
    return text.split(/(`[^`]+`|--[\w-]+)/).map((part, i) => i % 2 === 0 ? part
        : part.startsWith('`') ? having(el('kbd', part.slice(1, -1)), {tabindex: 0}) : el('span.flag', part));
}

/**
 * A compaction names the current revision, but an earlier one will do. So its text can stay while
 * it is selected.
 * @param {string} command
 */
function commandBox(command) {
    return having(el('code', command), {tabindex: 0, 'data-key': command.replace(/( compaction .* )\d+$/, '$1')});
}

/** @param {Fault[]} faults */
export function faultList(faults) {
    return having(el('div', faults.map(fault => having(el(`article.fault.${fault.level}`,
        el('div', el('h2', fault.title), fault.detail ? el('p.detail', fault.detail) : null),
        el('div', el('p', el('b', 'Fix '), withFlags(fault.fix)), fault.commands.map(commandBox))),
    {'data-key': `${fault.kind} ${fault.member}`}))), {id: 'faults'});
}

/**
 * @param {string} title
 * @param {string} value
 * @param {string} note
 */
function tile(title, value, note) {
    return el('div.tile', el('dt', title), el('dd.value', el('bdi', value)), el('dd.note', note));
}

/**
 * @param {number} n the members whose rates were added up
 * @param {Cluster} cluster
 */
function perSecond(n, {members}) {
    return n === members.length ? 'per second' : `per second, on ${n} of ${members.length}`;
}

/** @param {Cluster} cluster */
export function summary(cluster) {
    const {members, up, leader, fullest, now, state: {voters, answering_voters: answering}} = cluster;
    const running = members.filter(({reach}) => ['up', 'running', 'refuses'].includes(reach));
    const rates = members.flatMap(member => latest(member, 1, now) ?? []);
    const witness = leader ?? up[0];
    const revision = witness?.status?.reply.header?.revision;
    return having(el('dl.card',
        tile('Leader', leader?.name ?? UNKNOWN,
            leader ? `term ${termOf(leader)}` : hasFault(cluster, 'no-leader') ? 'there is none' : 'not known'),
        voters ? tile('Voters answering', `${answering} of ${voters}`, `a quorum is ${Math.floor(voters / 2) + 1}`)
            : tile('Endpoints answering', `${running.length} of ${members.length}`, 'none lists the members'),
        tile('Requests', rates.length > 0 ? rate(rates.reduce((a, b) => a + b)) : UNKNOWN,
            perSecond(rates.length, cluster)),
        tile('Keys', orUnknown(witness?.metrics?.gauges['etcd_debugging_mvcc_keys_total'], count),
            `revision ${orUnknown(revision, count)}`),
        tile('Store', orUnknown(fullest?.status?.reply.dbSize, bytes),
            fullest?.quota_bytes ? `${percent(fullnessOf(fullest))} of the quota` : 'no known quota'),
    ), {id: 'summary'});
}

/** @param {Member} member */
function role({role}) {
    if (role === 'leader') {
        return el('span.leader', 'Leader');
    }
    return role ? role.charAt(0).toUpperCase() + role.slice(1) : UNKNOWN;
}

/**
 * @param {Member} member
 * @param {Cluster} cluster
 */
function health(member, cluster) {
    const {copy_sent_bytes: sent, copy_size_bytes: size} = member;
    if (size || member.health === 'copying') {
        return badge('idle', size ? `Copying: ${percent((sent ?? 0) / size)}` : 'Copying');
    }
    if (cluster.state.unchecked.some(({kind, member: name}) => kind === 'joining' && name === member.name)) {
        return badge('idle', 'Catching up');
    }
    if (member.reach !== 'up') {
        const [level, text] = {
            asking: ['idle', 'Asking'], down: ['bad', 'Unreachable'], silent: ['bad', 'No answer'],
            refuses: ['idle', 'Refuses'], misplaced: ['warn', 'Wrong address'],
            running: ['bad', 'No status'], unstarted: ['warn', 'Not started'],
            foreign: ['bad', 'Other cluster'],
        }[member.reach];
        return badge(level, text);
    }
    if (member.unfit) {
        return badge('warn', `Unhealthy: ${member.unfit}`);
    }
    if (member.status?.leader_id === '0' || hasFault(cluster, 'no-leader')) {
        return badge('warn', 'No leader');
    }
    if (cluster.state.faults.some(fault => fault.kind === 'repair' && fault.member === member.name)) {
        return badge('warn', 'Under repair');
    }
    return member.reportsFitness ? badge('good', 'Serving') : badge('idle', 'Not reported');
}

/** @param {Member} member */
function nameOf({color, name}) {
    return el(`span.name.c${color}`, el('i.swatch'), el('bdi', name));
}

/** @param {Member} member */
function version({product, release}) {
    return `${product} ${release}`.trim() || UNKNOWN;
}

/** @param {Cluster} cluster */
export function memberTable(cluster) {
    const columns = ['Member', 'Role', 'Health', '#Lag', '#Store', '#Memory', '#Watchers', 'Server'];
    return card('members', 'Members', 'lag in log entries', table(columns, cluster.members.map(member => [
        [having(nameOf(member), {title: member.id}), el('bdi.address', member.address)],
        role(member),
        health(member, cluster),
        orUnknown(member.lag, count),
        orUnknown(member.status?.reply.dbSize, bytes),
        orUnknown(member.metrics?.gauges['process_resident_memory_bytes'], bytes),
        orUnknown(member.metrics?.gauges['etcd_debugging_mvcc_watcher_total'], count),
        version(member),
    ])));
}

/**
 * @param {string} kind
 * @param {string} text
 */
function key(kind, text) {
    return el('li', el(`i.swatch.${kind}`), text);
}

/** @param {Member} member */
function quotaMeter(member) {
    const size = member.status?.reply.dbSize ?? 0;
    const used = Math.min(member.status?.reply.dbSizeInUse ?? size, size);
    const whole = Math.max(member.quota_bytes ?? 0, size);
    return el('div.quota',
        el('p', el('b', bytes(size)), member.quota_bytes ? ` of ${bytes(member.quota_bytes)} on ` : ' on ',
            el('bdi', member.name)),
        el('ul.legend', key('used', `in use ${bytes(used)}`), key('spare', `reusable ${bytes(size - used)}`)),
        el('div.bar.large', fill('used', used / whole), fill('spare', (size - used) / whole)));
}

/**
 * Why a table that only Pintle can fill is empty.
 * @param {Cluster} cluster
 * @param {'usage' | 'top'} question
 */
function absence({up}, question) {
    if (up.some(member => !member.source?.[question].failure)) {
        return el('p.empty', 'Counting…');
    }
    return el('p.empty', up.length > 0 ? 'No member reports this. See "Not shown" below.' : 'No member answers.');
}

/**
 * @param {import('./state.js').UsageRow[]} rows
 * @param {number | null | undefined} quota
 */
function prefixTable(rows, quota) {
    if (rows.length === 0) {
        return el('p.empty', 'The store is empty.');
    }
    const largest = Math.max(...rows.map(row => row.live_bytes + row.history_bytes));
    return table(['Prefix', '#Keys', '#Live', '#History', '#Of quota'], rows.map(row => [
        [el('div.label', row.prefix !== '' && el('bdi.key', row.prefix),
            (row.prefix === '' || row.is_rest) && el('span.rest', 'other keys')),
        el('div.bar', fill('live', row.live_bytes / largest), fill('history', row.history_bytes / largest))],
        count(row.keys),
        bytes(row.live_bytes),
        bytes(row.history_bytes),
        quota ? percent((row.live_bytes + row.history_bytes) / quota) : UNKNOWN,
    ]));
}

/** @param {Cluster} cluster */
export function space(cluster) {
    const {usage, fullest} = cluster;
    return card('space', 'Space',
        usage ? `counted ${duration(usage.ageMs / 1000)} ago on ${usage.member.name}` : '',
        fullest && quotaMeter(fullest),
        usage ? prefixTable(usage.answer.rows, fullest?.quota_bytes) : absence(cluster, 'usage'));
}

/** @param {import('./state.js').TopRow} row */
function clientName({other_clients, user, address}) {
    return other_clients ? 'other clients' : [user, address].filter(Boolean).join(' at ') || 'no address';
}

/** @param {Cluster} cluster */
export function clients(cluster) {
    const shown = cluster.clients?.slice(0, CLIENTS_SHOWN);
    const note = shown ? perSecond(cluster.nCounting, cluster) : '';
    const most = Math.max(...(shown ?? []).map(client => client.calls));
    return card('clients', 'Heaviest clients', note,
        !shown ? absence(cluster, 'top') : table(['Client', '#Calls', '#Traffic'], shown.map(client => [
            [el('div.label', el('bdi.who', clientName(client.row)), el('span.method', client.row.method),
                client.row.prefix !== '' && el('bdi.key', client.row.prefix),
                client.row.other_prefixes && el('span.rest', client.row.prefix ? 'various keys' : 'other keys')),
            el('div.bar', fill('live', client.calls / most))],
            rate(client.calls),
            bytes(client.bytes),
        ])));
}

/** @param {Cluster} cluster */
export function alarms(cluster) {
    return card('alarms', 'Alarms', '', el('ul.rows', [
        ['NOSPACE', 'the quota or the disks are full', 'quota-reached', 'disks-full'],
        ['CORRUPT', 'a member\'s data differs', 'corrupt'],
    ].map(([type, meaning, ...kinds]) => el('li', el('span.name', type), el('span.meaning', meaning),
        cluster.up.length === 0 ? badge('idle', 'Unknown')
            : hasFault(cluster, ...kinds) ? badge('bad', 'Raised') : badge('good', 'Clear')))));
}

/**
 * @param {Member} member
 * @param {NonNullable<ReturnType<typeof backupOf>>} backup
 */
function backupRow(member, {ageS, fails, failures}) {
    const bucketFault = member.bucket_fault;
    const facts = [
        ageS !== null && `last ${duration(ageS)} ago`,
        failures > 0 && `${count(failures)} failed since its start`,
    ];
    const trouble = fails ? 'Failing' : member.backups?.missing_bytes ? 'Short of space'
        : bucketFault === 'unencrypted' ? 'Not encrypted'
            : bucketFault && `Cannot ${bucketFault === 'remove' ? 'remove' : 'upload'}`;
    return el('li', nameOf(member), el('span.meaning', facts.filter(Boolean).join(', ')),
        trouble ? badge('warn', trouble) : ageS === null ? badge('idle', 'None yet') : badge('good', 'Saved'));
}

/** @param {[string, string][]} facts */
function factsRow(facts) {
    return el('li', el('dl', facts.flatMap(([term, text]) => [el('dt', term), el('dd', text)])));
}

/**
 * Each span has its own line, because the times between two spans cannot be restored.
 * @param {import('./state.js').LocalBackups} backups
 * @param {number} wallS
 */
function directoryFacts(backups, wallS) {
    const {spans, oldest_snapshot_s: oldestS, first_revision: firstRevision} = backups;
    const snapshots = oldestS === null ? (backups.known ? 'none' : UNKNOWN)
        : `${count(backups.snapshots)}, the oldest from ${duration(Math.max(wallS - oldestS, 0))} ago`;
    /** @type {[string, string][]} */
    const facts = [['Directory', backups.directory], ['Snapshots', snapshots]];
    if (firstRevision !== null) {
        facts.push(['Revisions', `${firstRevision} to ${backups.last_revision}`]);
    }
    if (backups.earlier_spans > 0) {
        facts.push(['Earlier spans', count(backups.earlier_spans)]);
    }
    spans.forEach(({from, to, from_s: fromS}, i) => {
        const before = spans[i - 1];
        facts.push([before ? `After a gap of ${duration(fromS - before.to_s)}` : 'Restores', `${from} to ${to}`]);
    });
    return facts;
}

/**
 * @param {import('./bucket.js').Coverage} coverage
 * @returns {[string, string][]}
 */
function coverageFacts({history, encryption, from, to, newestS, oldestS, nEarlier, nHoles}) {
    if (to.revision === 0) {
        return [['Restores', 'nothing'], ['History', history]];
    }
    return [
        ['Any moment from', to.timeS > 0 ? moment(from.timeS) : 'none'],
        ['Up to', to.timeS > 0 ? moment(to.timeS) : 'none'],
        ['Any revision', `from revision ${from.revision} to revision ${to.revision}`],
        ['Newest snapshot', moment(newestS)],
        ['Earlier snapshots', nEarlier > 0 ? `${count(nEarlier)}, back to ${moment(oldestS)}` : 'none'],
        ['Holes in the log', nHoles > 0 ? count(nHoles) : 'none'],
        ['History', history],
        ['Encryption', encryption],
    ];
}

/** @param {NonNullable<ReturnType<typeof bucketOf>>} bucket */
function bucketRows({coverage, isUnknown, isBehind, lagS}) {
    const state = isUnknown ? badge('warn', 'Unknown')
        : isBehind ? badge('warn', 'Behind')
            : coverage?.to.revision === 0 ? badge('idle', 'None yet') : badge('good', 'Current');
    const lag = `${duration(lagS)} behind`;
    const head = el('li', el('span.name', 'Bucket'), el('span.meaning', isUnknown ? '' : lag), state);
    return coverage ? [head, factsRow(coverageFacts(coverage))] : [head];
}

/** @param {Cluster} cluster */
export function backups(cluster) {
    const bucket = bucketOf(cluster);
    const rows = cluster.members.flatMap(member => {
        const backup = backupOf(member, cluster);
        const facts = member.backups ? [factsRow(directoryFacts(member.backups, cluster.wallS))] : [];
        return backup ? [backupRow(member, backup), ...facts] : [];
    }).concat(bucket ? bucketRows(bucket) : []);
    const unknown = cluster.members.filter(member => !member.metrics || member.product !== 'Pintle');
    return card('backups', 'Backups', unknown.length > 0 ? `not known of ${names(unknown)}` : '',
        rows.length > 0 ? el('ul.rows', rows) : el('p.empty', unknown.length > 0
            ? 'No member reports scheduled backups.'
            : 'None are scheduled. Start a member with --snapshot-schedule 6h.'));
}

/** @param {string[]} gaps */
export function gapList(gaps) {
    return gaps.length > 0 && card('gaps', 'Not shown', '', el('ul', gaps.map(gap => el('li', gap))));
}
