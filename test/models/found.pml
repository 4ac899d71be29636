/* Bootstrap: three nodes, each with a directory that can be lost, bootstrap exactly one cluster.
 *
 *     empty ──Look──▶ plan ──Claim──▶ record, or own disk ──Take──▶ member ──▶ formed (2 of 3)
 *       ▲                                                             │
 *       └──────────── Wipe: another identity ◀───┬────────────────────┤
 *     orphan ◀──── Rot: another identity, the state is kept ◀─────────┘
 *
 * Each step corresponds to code:
 *
 *     Show, Hide  the other nodes' view of a node: zookeeper Driver.register; replica handler.Up, Down and reports
 *     Look        membership.Found with the driver's input
 *     Claim       zookeeper Driver.claim, or replica Node.FoundAll
 *     Take        loop.bootstrap
 *     Drag        the snapshot that a leader sends to a node in its member table
 *     Admit       membership.Decide, with adding the learner and promoting it as one step
 *     Renew       zookeeper Driver.createRecord on a member, or on an empty node that has seen the record
 *
 * By default, ZooKeeper's record decides. With -DPEERS, the list of peers decides.
 *
 * A node that is down, partitioned or slow takes no step, and any node may be in that state at any time. A crash is
 * modelled by the state that the node loses. A node's view of the others may be arbitrarily stale.
 *
 * Only restrictions are omitted, so the model allows more than the code: timeouts, the order of arrival, duplicate
 * nodes, and differing values of replicas. With ZooKeeper, the third node never bootstraps, because it could only lose
 * the same race again. Writing FOUNDING and IDENTITY is one step, because the second file decides and resumeBootstrap
 * completes the work.
 *
 * LOSSES bounds the total of Wipe and Rot. -DFORGETFUL lets ZooKeeper lose its data, but only if no disk is lost;
 * surviving both is not guaranteed.
 *
 * -DDELETED lets an operator delete the record at the worst moment: a member may be down, and the other disks may be
 * lost. A node that has seen the record remembers it on the same disk as its identity. A node that has never seen it
 * cannot be protected, so the record is deleted only after every node has seen it, and no disk is lost afterwards.
 *
 * Properties: the assertions, and the end states. After the faults end, all nodes are members of one cluster, provided
 * that at most one disk was lost, and only after all three had joined. Any other outcome is reported as an invalid end
 * state.
 */
#ifndef LOSSES
#define LOSSES 1
#endif
#define N 3
#define CLUSTERS 2

#define NOBODY 0
#define EMPTY  1
#define ORPHAN 2
#define MEMBER 3

byte id[N] = { 1, 2, 3 };      /* IDENTITY of the directory */
byte home[N];                  /* the cluster that it is a member of, 0: none */
byte rest[N];                  /* the cluster whose state an orphan keeps */
byte shown[N], shownId[N];     /* the state that others see, and the identity if the node has no cluster */
bool planned[N];               /* Look has found a table that is not claimed yet: */
byte plan[9];                  /* by bootstrapping node and position, the identity, 0: vacant */
byte member[9];                /* by cluster and position, the member's identity; row 0 is not used */
bool known[CLUSTERS + 1];      /* a node has stored the table, so it may be sent to others */
bool formed[CLUSTERS + 1];     /* a majority has joined, so the cluster may have confirmed entries */
byte lost[CLUSTERS + 1];       /* members that lost their disk and are not replaced yet */
byte record, clusters, losses, ids = N;
byte saw[N];                   /* with DELETED: the cluster whose record the directory remembers */
bool deleted;
bool forgot, calm, whole;      /* whole: all nodes had joined before the first loss */
byte k;                        /* loop counter, 0 between steps */

#define me            _pid
#define other(n)      ((me + (n)) % N)
#define cell(t, c, p) t[(c) * N + (p)]
#define disks(c)      ((home[0] == c) + (home[1] == c) + (home[2] == c))
#define one           (home[0] && home[0] == home[1] && home[1] == home[2])
#define state(p)      (home[p] -> MEMBER : (rest[p] -> ORPHAN : EMPTY))
#define empty(p)      (!home[p] && !rest[p])
#define name(p)       (home[p] -> 0 : id[p])
#define sees(p)       (shown[p] == EMPTY || shown[p] == ORPHAN && orphanIsEmpty)

#ifdef DELETED
#define still(p)      may(p)   /* Claim checks again that the node is empty */
#else
#define still(p)      true
#endif
#ifdef RECORD_FORGOTTEN
#define remembered(p) true
#else
#define remembered(p) (home[p] || saw[p])
#endif
#ifdef ORPHAN_IS_EMPTY
#define orphanIsEmpty true
#else
#define orphanIsEmpty false
#endif
#ifdef FOUND_WITH_STORE
#define may(p)        true
#define hinders(p)    false
#define there(p)      (shown[p] != NOBODY)
#else
#define may(p)        empty(p)
#define hinders(p)    (shown[p] != NOBODY && !sees(p))
#define there(p)      sees(p)
#endif
#ifndef PEERS
#define enough        (me < 2 && !record && !saw[me] && shown[me] != NOBODY && (there(other(1)) || there(other(2))))
#else
#ifdef LIST_QUORUM
#define enough        (there(other(1)) || there(other(2)))
#else
#define enough        (me == 0 && there(other(1)) && there(other(2)))
#endif
#endif

/* join makes node p a member of c. There are never two clusters that may have confirmed something, unless one
 * has lost a majority of its disks. */
inline join(p, c) {
	assert(!rest[p] || rest[p] == c || !formed[rest[p]]); /* only the orphan's own cluster may replace its state */
	home[p] = c; rest[p] = 0; known[c] = true;
	if
	:: disks(c) > 1 && !formed[c] ->
		formed[c] = true;
		for (k : 1 .. CLUSTERS) { assert(k == c || !formed[k] || lost[k] > 1) }
		k = 0
	:: else
	fi
}

inline found() {
	clusters++;
	for (k : 0 .. N - 1) { cell(member, clusters, k) = cell(plan, me, k) }
	forget()
}

inline forget() {
	for (k : 0 .. N - 1) { cell(plan, me, k) = 0 }
	k = 0; planned[me] = false
}

/* lose gives this node's directory a new identity. */
inline lose() {
	if :: losses == 0 -> whole = one :: else fi;
	losses++; lost[home[me]]++; lost[0] = 0;
	home[me] = 0; ids++; id[me] = ids; saw[me] = 0;
	forget();
#ifdef PEERS
	shown[other(1)] = NOBODY; shown[other(2)] = NOBODY; shownId[other(1)] = 0; shownId[other(2)] = 0
#endif
}

active [N] proctype node() {
	do
	:: d_step { shown[me] != state(me) || shownId[me] != name(me) ->
		printf("%d shows what it is: %d\n", me, state(me));
		shown[me] = state(me); shownId[me] = name(me) }
	:: d_step { !calm && shown[me] != NOBODY -> printf("%d is not seen any more\n", me); shown[me] = NOBODY; shownId[me] = 0 }
	:: d_step { !calm && planned[me] -> printf("%d restarts\n", me); forget();
#ifdef IDENTITY_NOT_FLUSHED
		ids++; id[me] = ids
#endif
	}
	:: d_step { !calm && losses < LOSSES && !forgot && !deleted -> printf("%d loses its disk\n", me); rest[me] = 0; lose() }
	:: d_step { !calm && losses < LOSSES && !forgot && !deleted && home[me] -> printf("%d may have forgotten: reborn\n", me);
		rest[me] = home[me]; lose() }
	:: d_step { may(me) && !planned[me] && clusters < CLUSTERS && enough && !hinders(other(1)) && !hinders(other(2)) ->
		printf("%d looks: it may found\n", me);
		planned[me] = true;
		for (k : 0 .. N - 1) { if :: k != me && there(k) -> cell(plan, me, k) = shownId[k] :: else fi }
		k = 0; cell(plan, me, me) = id[me] }
#ifdef PEERS
	:: d_step { planned[me] && may(me) && clusters < CLUSTERS -> found(); printf("%d founds cluster %d\n", me, clusters);
		rest[me] = 0; join(me, clusters) }
	:: d_step { planned[me] && !may(me) -> forget() }
#else
	:: d_step { planned[me] && !still(me) -> forget() }
	:: d_step { planned[me] && still(me) && clusters < CLUSTERS ->
		if
#ifdef FOUND_WITHOUT_RECORD
		:: true -> found(); record = clusters; printf("%d writes the record of cluster %d\n", me, clusters)
#else
		:: !record -> found(); record = clusters; printf("%d writes the record of cluster %d\n", me, clusters);
			/* unless ZooKeeper loses data, an empty node never bootstraps where a cluster may exist */
			for (k : 1 .. CLUSTERS) { assert(k == clusters || !formed[k] || forgot) }
			k = 0
		:: else -> forget()
#endif
		fi }
	:: d_step { empty(me) && record && cell(member, record, me) == id[me] -> printf("%d takes the record\n", me); join(me, record) }
	:: d_step { home[me] && !record -> printf("%d renews the record\n", me); record = home[me] }
#ifdef DELETED
#ifndef RECORD_FORGOTTEN
	:: d_step { record && saw[me] != record -> printf("%d sees the record\n", me); saw[me] = record; forget() }
	:: d_step { !home[me] && !record && saw[me] -> printf("%d has seen a record, and renews it\n", me); record = saw[me] }
#endif
	:: d_step { me == 0 && !calm && !deleted && record && remembered(0) && remembered(1) && remembered(2) ->
		printf("a person deletes the record\n"); deleted = true; record = 0 }
#endif
#endif
	/* Take and Drag: a leader does not check whether a voter is empty */
	:: d_step { !home[me] && known[1] && cell(member, 1, me) == id[me] -> printf("%d is sent cluster 1\n", me); join(me, 1) }
	:: d_step { !home[me] && known[2] && cell(member, 2, me) == id[me] -> printf("%d is sent cluster 2\n", me); join(me, 2) }
	/* Admit */
	:: d_step { !home[me] && disks(1) > 1 && cell(member, 1, me) != id[me] -> printf("%d becomes a member of cluster 1\n", me);
		if :: lost[1] -> lost[1]-- :: else fi;
		cell(member, 1, me) = id[me]; join(me, 1) }
	:: d_step { !home[me] && disks(2) > 1 && cell(member, 2, me) != id[me] -> printf("%d becomes a member of cluster 2\n", me);
		if :: lost[2] -> lost[2]-- :: else fi;
		cell(member, 2, me) = id[me]; join(me, 2) }
	:: d_step { me == 0 && !calm -> printf("no more faults\n"); calm = true }
	:: calm && one -> break
	:: calm && forgot && (disks(1) > 1 || disks(2) > 1) -> break   /* an operator must handle the remaining node */
	:: calm && (losses > 1 || losses == 1 && !whole) -> break
	od
}

#ifdef FORGETFUL
active proctype ensemble() {
	if
	:: d_step { !calm && losses == 0 -> printf("ZooKeeper loses its data\n"); forgot = true; record = 0;
		for (k : 0 .. N - 1) { shown[k] = NOBODY; shownId[k] = 0; planned[k] = false }
		for (k : 0 .. N * N - 1) { plan[k] = 0 }           /* a node that was about to write has lost its session */
		k = 0 }
	:: calm
	fi
}
#endif
