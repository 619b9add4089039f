// What is wrong with the cluster, and what to do about it. Pure.
import {bucketOf} from './bucket.js';
import {bytes, count, duration, latency, names, percent, sentence} from './format.js';
import {backupOf, fullnessOf, lagOf, repairsOf, stuckLeaseOf} from './model.js';

/** @typedef {import('./model.js').Cluster} Cluster */
/** @typedef {import('./model.js').Member} Member */

/**
 * A command holds no text from the cluster other than ids and numbers, so it is safe to paste.
 * @typedef {object} Fault
 * @property {'bad' | 'warn'} level
 * @property {string} title
 * @property {string} [detail]
 * @property {string} fix
 * @property {string[]} [commands]
 */

const QUOTA_WARNING = 0.8;
const LAG_WARNING = 5000; // entries
const SYNC_WARNING_S = 0.05; // in each of the last SYNC_POINTS
const SYNC_POINTS = 5;
const FULL_DISKS_ID = '6469736b'; // the member id of the alarm for full disks
const UPLOAD_FAULTS = {
    'list': ['cannot list the bucket', 'Check --snapshot-url, the access keys and the network.'],
    'no-recipients': ['cannot upload: earlier backups are encrypted',
        'Give each member --snapshot-recipients.'],
    'full': ['cannot upload: the bucket is full', 'Raise its quota, or lower the retention.'],
    'upload': ['cannot upload to the bucket', 'Check that the access keys may write.'],
    'remove': ['cannot remove expired backups', 'Check that the access keys may delete.'],
    'lag': ['cannot see the latest writes in the bucket', 'Check the access keys and the network.'],
};

/**
 * @param {Member} member
 * @param {Cluster} cluster
 * @returns {Fault | null}
 */
function reachFault({name, id, reach, failure, address, lastSeenMs}, {leader}) {
    const level = leader ? 'warn' : 'bad';
    const since = lastSeenMs === null ? '' : `Last seen ${duration(lastSeenMs / 1000)} ago: `;
    switch (reach) {
    case 'down':
        return {level, title: `${name} is unreachable`, detail: since + failure,
            fix: 'Start it, or read the log on its host. If it runs, check the network, and the ' +
                'dashboard\'s --cacert, --cert and --key.',
            commands: ['journalctl -u pintle -n 50']};
    case 'silent':
        return {level, title: `${name} does not answer`, detail: since + address,
            fix: 'Check its host and the network. Restart the process if it is frozen.'};
    case 'running':
        return {level, title: `${name} runs, but gives no status`, detail: failure,
            fix: 'A login and the start of a member both need a quorum. Start a majority of the ' +
                'voters, and read the log of this one.'};
    case 'refuses':
        return {level: 'bad', title: `${name} refuses the dashboard`, detail: failure,
            fix: 'Start the dashboard with a valid --user or client certificate.'};
    case 'misplaced':
        return {level: 'warn', title: `Another member answers at the address of ${name}`,
            detail: address,
            fix: 'Correct its --advertise-client-urls, or add its address to --endpoints.'};
    case 'unstarted':
        return {level: 'warn', title: `${name} was added, but has never started`,
            fix: 'Start it with the settings that `member add` printed, or remove it.',
            commands: [`pintlectl member remove ${id}`]};
    default:
        return null;
    }
}

/** @param {Cluster} cluster */
function reclaimCommands({up}) {
    const revision = Math.max(...up.map(member => member.status?.reply.header?.revision ?? 1));
    return [`pintlectl compaction --physical --command-timeout 10m ${revision}`,
        'pintlectl defrag --cluster --command-timeout 10m'];
}

/** @param {Cluster} cluster */
function largestPrefix({usage}) {
    const row = usage?.answer.rows[0];
    return row?.prefix
        ? ` The largest prefix is ${row.prefix}, with ${bytes(row.live_bytes + row.history_bytes)}.`
        : '';
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Fault>}
 */
function* spaceFaults(cluster) {
    const {alarms, fullest} = cluster;
    const owners = alarms.filter(alarm => alarm.type === 'NOSPACE').map(alarm => alarm.memberId);
    if (owners.includes(FULL_DISKS_ID)) {
        yield {level: 'bad', title: 'Alarm NOSPACE: too many disks are full', detail: 'Puts fail.',
            fix: 'Free space on the disks of the members. The alarm then clears itself.'};
    }
    const fix = 'Delete the keys that you do not need, then discard the history with these ' +
        'commands. Or restart each member with a larger --quota-backend-bytes';
    if (owners.some(id => id !== FULL_DISKS_ID)) {
        yield {level: 'bad', title: 'Alarm NOSPACE: the store has reached its quota',
            detail: `Puts fail.${largestPrefix(cluster)}`, fix: `${fix}, and disarm the alarm.`,
            commands: [...reclaimCommands(cluster), 'pintlectl alarm disarm']};
    } else if (fullest && fullnessOf(fullest) > QUOTA_WARNING) {
        yield {level: 'warn',
            title: `${fullest.name} has used ${percent(fullnessOf(fullest))} of its quota`,
            detail: `At the quota, puts fail.${largestPrefix(cluster)}`, fix: `${fix}.`,
            commands: reclaimCommands(cluster)};
    }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Fault>}
 */
function* clusterFaults({members, up, alarms, strangers}) {
    if (up.length > 0 && up.every(member => member.status?.leader_id === '0')) {
        yield {level: 'bad', title: 'The cluster has no leader',
            detail: 'Writes and linearizable reads fail until one is elected.',
            fix: 'Start a majority of the voters, and check that they reach each other\'s peer ' +
                'URLs. If a majority is lost for good, see "Recover a lost quorum" in docs/backup.md.'};
    }
    for (const {type, memberId} of alarms.filter(alarm => alarm.type !== 'NOSPACE')) {
        const name = members.find(member => member.id === memberId)?.name ?? memberId;
        yield type === 'CORRUPT'
            ? {level: 'bad', title: `Alarm CORRUPT: the data of ${name} differs`,
                detail: 'Writes fail.',
                fix: 'Find out whose data is right (docs/self-healing.md). Remove the other ' +
                    'member, add it again with an empty directory, and disarm the alarm.',
                commands: ['pintlectl endpoint hashkv --cluster', 'pintlectl alarm disarm']}
            : {level: 'warn', title: `Alarm ${type} for ${name}`, fix: 'Disarm it.',
                commands: ['pintlectl alarm disarm']};
    }
    for (const {target} of strangers) {
        yield {level: 'warn', title: `${target} belongs to another cluster`,
            fix: 'Remove it from --endpoints, here and in your clients.'};
    }
}

/**
 * @param {Member} member
 * @param {Cluster} cluster
 * @returns {Generator<Fault>}
 */
function* memberFaults(member, cluster) {
    const {name, unfit, metrics} = member;
    const lag = lagOf(member, cluster) ?? 0;
    const isLeaderless = member.status?.leader_id === '0';
    if (unfit && (unfit.name !== 'no-leader' || cluster.leader)) {
        yield {level: unfit.name === 'stalled' ? 'bad' : 'warn',
            title: `${name} is unhealthy: ${unfit.text}`, fix: sentence(unfit.next_step)};
    } else if (isLeaderless && cluster.leader) {
        yield {level: 'warn', title: `${name} has no contact with the leader`,
            fix: 'Check that it reaches the peer URLs of the others.'};
    } else if (lag > LAG_WARNING) {
        yield {level: 'warn', title: `${name} is ${count(lag)} entries behind`,
            fix: 'Check its disk, CPU and network, unless it is catching up.'};
    }
    const lease = stuckLeaseOf(member);
    if (lease) {
        yield {level: 'bad', title: `The expired lease ${lease} stays`,
            detail: `${name} has no room to delete all its keys at once, so its locks stay held.`,
            fix: 'Free disk space, or raise the memory limit. Or delete its keys in parts, and ' +
                'compact after each. The log says what is lacking, and how many keys fit.',
            commands: [`pintlectl lease timetolive --keys ${lease}`]};
    }
    for (const detail of repairsOf(member)) {
        yield {level: 'warn', title: `${name} is under repair`, detail,
            fix: 'Most repairs end by themselves. If this one lasts, its log names the next step.'};
    }
    const syncs = (metrics?.points ?? []).slice(-SYNC_POINTS).map(point => point[3] ?? 0);
    if (syncs.length === SYNC_POINTS && Math.min(...syncs) > SYNC_WARNING_S) {
        yield {level: 'warn', title: `${name} has a slow disk`,
            detail: `A sync of its log takes ${latency(Math.min(...syncs))} or more.`,
            fix: 'Move other work off that disk, or give the member a faster one.'};
    }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Fault>}
 */
function* backupFaults(cluster) {
    const failing = cluster.up.filter(member => backupOf(member, cluster)?.fails);
    if (failing.length > 0) {
        yield {level: 'warn', title: `Backups fail on ${names(failing)}`,
            fix: 'Check that --snapshot-dir is writable and has room, and that the cluster has ' +
                'a quorum. The log has the cause.',
            commands: ['journalctl -u pintle -g backup']};
    }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Fault>}
 */
function* bucketFaults(cluster) {
    const bucket = bucketOf(cluster);
    if (!bucket) {
        return;
    }
    const commands = ['journalctl -u pintle -g bucket'];
    for (const [name, [text, fix]] of Object.entries(UPLOAD_FAULTS)) {
        const failing = bucket.members.filter(({fault}) => fault === name).map(({member}) => member);
        if (failing.length > 0) {
            yield {level: 'warn', title: `${names(failing)} ${text}`, fix, commands};
        }
    }
    const fix = 'Check the bucket, its credentials and the disk of --snapshot-dir. The log has the cause.';
    if (bucket.isUnknown) {
        yield {level: 'warn', title: 'No member knows what the bucket holds', fix, commands};
    }
    if (bucket.lags) {
        const verb = bucket.isListed ? 'are not' : 'have not been seen';
        yield {level: 'warn', fix, commands,
            title: `Writes of the last ${duration(bucket.lagS)} ${verb} in the bucket`};
    }
    if (bucket.lacksSnapshot) {
        yield {level: 'warn', title: 'A scheduled backup has not reached the bucket', fix, commands};
    }
    if (bucket.coverage?.nHoles) {
        yield {level: 'warn', title: 'The log in the bucket has holes',
            detail: 'Some earlier moments cannot be restored.',
            fix: 'See that nothing else removes objects. `pintleutl snapshot list URL` shows what is left.'};
    }
}

/**
 * The worst first.
 * @param {Cluster} cluster
 * @returns {Fault[]}
 */
export function faultsOf(cluster) {
    const faults = [
        ...clusterFaults(cluster),
        ...spaceFaults(cluster),
        ...cluster.members.flatMap(member => reachFault(member, cluster) ?? []),
        ...cluster.up.flatMap(member => [...memberFaults(member, cluster)]),
        ...backupFaults(cluster),
        ...bucketFaults(cluster),
    ];
    return faults.sort((a, b) => Number(b.level === 'bad') - Number(a.level === 'bad'));
}

/**
 * What the page cannot show of each member that answers, and why.
 * @param {Cluster} cluster
 * @returns {string[]}
 */
export function gapsOf({up, isListed, unknown}) {
    /** @type {Map<string, Member[]>} */
    const gaps = new Map();
    for (const member of up) {
        for (const gap of memberGaps(member, isListed)) {
            gaps.set(gap, [...gaps.get(gap) ?? [], member]);
        }
    }
    return [...[...gaps].map(([gap, members]) => `${names(members)}: ${gap}`),
        ...unknown.map(({target, status}) => `${target}: no status (${status.failure?.text}).`)];
}

/**
 * @param {Member} member
 * @param {boolean} isListed
 * @returns {Generator<string>}
 */
function* memberGaps({source, product, metrics, reportsFitness}, isListed) {
    const top = source?.top.failure;
    if (product === 'etcd') {
        yield 'etcd does not report health, clients, space by prefix or backups.';
    } else if (top?.code === 'Unimplemented') {
        yield 'this release does not report clients or space by prefix.';
    } else if (top?.code === 'PermissionDenied') {
        yield 'clients and space by prefix need a user with the role root.';
    } else if (top ?? source?.usage.failure) {
        yield `no clients or space by prefix (${(top ?? source?.usage.failure)?.text}).`;
    }
    if (product === 'Pintle' && metrics && !reportsFitness) {
        yield 'this release does not report health.';
    }
    if (metrics && !metrics.times_requests) {
        yield 'this version does not report the latency of requests.';
    }
    if (source?.metrics.failure) {
        yield `no plots or backups without its metrics (${source.metrics.failure.text}).`;
    }
    if (!isListed && source?.members.failure) {
        yield `it gives no list of the other members (${source.members.failure.text}).`;
    }
}
