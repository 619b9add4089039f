/* limits.h - the bounds of the transport, beside those of raft/peer/limits.h.
 *
 * What        Numbers with unit and origin, and what happens at each.   Callers  api/peer.   Thread  constants.
 */
#ifndef API_PEER_LIMITS_H
#define API_PEER_LIMITS_H

#define PEER_CONNECTIONS_MAX 1024u /* to the peer URLs, some eight from each member; at it no more are accepted, and the descriptors are the others' */
#define PEER_HANDOVER_MAX 65536u   /* messages on their way from the member loop; more are lost and reported, as with a full stream */
#define PEER_STRANGERS_MAX 32u     /* senders in no configuration yet; the oldest is forgotten */
#define PEER_QUEUED_BYTES (4u << 20) /* encoded for one stream and not yet taken by the kernel; above it, messages stay in the link */
#define PEER_REFUSAL_BYTES 512u    /* of another member's refusal; the rest is not looked at */
#define PEER_MISMATCH_LOG_MS 60000u /* between two log lines about a cluster ID mismatch; incoming requests share one limit, and each peer has its own */
#define PEER_REASON_BYTES 512u     /* of a failure's text, with its NUL, as ERR_TEXT_MAX; longer text is cut */
#define PEER_URL_BYTES 512u        /* of an address with a path; longer ones cannot be asked */
#define PEER_URLS_HEADER_MAX 4096u /* of X-PeerURLs; a longer one is not remembered */
#define PEER_ACTIVE_MAX 256u       /* members whose activity is told; RAFT_MEMBERS_MAX is less */

#define SNAPSHOT_PIECE_BYTES (512u * 1024u) /* read or written by one visit to a worker */
#define SNAPSHOT_SIGN_MS 10000u /* between two signs of life while the store is walked, or the other side checks what it got; and ... */
#define SNAPSHOT_SIGNS_MAX 180u /* ... so many of them (half an hour); after that the link gives up as it does on silence */
#define SNAPSHOT_PAIRS_SIGNS_MAX 30u /* the same (five minutes) for a stream of pairs, whose receiver reports its progress */
#define SNAPSHOT_LEVEL_MS 1000u    /* a snapshot waits so long for a first stream to tell the member's extras level; then it is 0 */
#define SNAPSHOT_RESUME_MS 30000u  /* a broken transfer is tried again for so long, ... */
#define SNAPSHOT_REFUSED_MS 5000u  /* ... or for so long if nobody listens, ... */
#define SNAPSHOT_ASK_MS 250u       /* ... with this pause; then it has failed */
#define SNAPSHOT_FUTILE_MAX 3u     /* attempts in a row that get no further; then it has failed too */
#define SNAPSHOT_STILL_SIGNS 2u    /* a transfer that has not moved at so many signs in a row counts as broken */
#define SNAPSHOT_SKIP_PIECES 64u   /* passed over in one visit to a worker, on the way to the offset */
#define SPOOL_PENDING_BYTES (2u * SNAPSHOT_PIECE_BYTES) /* received, not yet written; above it, the sender waits */
#define SPOOL_SYNC_BYTES (8u << 20) /* of pairs between two syncs of the staged store; the log would wait behind a larger sync */

#define SPOOL_LOOK_MS 60000u         /* a sender that is not made to wait brings ... */
#define SPOOL_SLOWEST_BYTES 262144u  /* ... at least this much in that time; less: given up, for the place is needed */

#define ASKS_MAX 1024u            /* questions under way; more fail with ERR_LIMIT */
#define BRIEF_ASKS_MAX 64u        /* the same, for one that could have gone on a stream */
#define STREAM_ASKS_MAX 16384u    /* questions under way on the stream to one member; more go as requests */
#define ASK_VERSION_MS 1500u      /* for the version of one member; over: it could not be asked */
#define PROBE_MS 4000u            /* between two probes of one member; etcd's */
#define STOP_GRACE_MS 300u        /* for answers that are on their way when the transport stops */
#define NET_KEEPALIVE_S 30L       /* TCP's probes on idle connections, as etcd */
#define NET_IDLE_CONNECTIONS 64L  /* kept for posts; the oldest goes */
#define NET_NAMES_S 5L            /* a name's address is asked for again; members move */
/* Dial timeouts for the lookup of a call without a deadline; over: the call fails. By default that
 * is 16 s, which outlasts two silent name servers. */
#define NET_LOOKUP_DIALS 8u

#endif
