/* Lease: a master delivers and confirms only while no other node can have been elected.
 *
 *     leader ──probe, with its own time──▶ follower: promises not to forget the leader for L
 *       ▲                                     │
 *       └── answer, the same time ◀───────────┘      leased until time sent + L, by a majority including the leader
 *
 * All clocks advance together, and a tick is half of L (250 ms). A message may take any time. This is the assumption of
 * the lease: over half a second, no clock gains more on another clock than the transit time of a message.
 *
 * Each step corresponds to code:
 *
 *     Probe, Answer, Count  loop.probe, loop.handleProbe, lease.answered
 *     Forget                loop.forget, unless a promise is pending. The election decides when, so the model allows
 *                           it at any time.
 *     Resigned              loop.handleLeaderReport
 *     Stand                 loop.campaign. With PreVote and CheckQuorum, a follower that has a leader ignores vote
 *                           requests. A follower's raft clock does not run (M3), so only Forget ends this state.
 *     Break                 handler.Down on both sides (lease.lost, loop.linkDown, loop.quorumLost)
 *     Hand                  leadership transfer: lease.suspend, then the slave campaigns and gets votes despite all
 *                           promises
 *     Step down             loop.stepDown
 *
 * A paused node takes no step, but its clock advances. Logs are not modelled (see serve.pml). A restart is modelled as
 * the loss of all connections of a node. Both ends detect a broken connection in the same step. In reality they may
 * not: internal/cluster/replica/DESIGN.md describes this limit, and -DHALF_OPEN demonstrates it.
 *
 * Property: while a node holds the lease, no node has been elected in a later term. This includes the successor in a
 * leadership transfer, because the leader first gives up its lease.
 */
#ifndef TERMS
#define TERMS 2
#endif
#define L    2
#define N    3
#define NONE 3

#ifdef LEASE_TOO_LONG
#define LONG 1
#else
#define LONG 0
#endif

byte term[N], lead[N] = NONE;  /* a node's leader; a leader has its own number */
bool suspended[N], told[N];    /* lease given up for a leadership transfer; asked to campaign immediately */
byte promise[N];               /* ticks for which a follower will not forget its leader */
bool broken[3];                /* index of the connection between p and q: p + q - 1 */
byte way[9], age[9];           /* by leader and follower: 1 a probe, 2 its answer is in flight; age counts the ticks */
byte left[9];                  /* by leader and follower: ticks left of the lease */
bool still[N];                 /* paused; used with CLOCK_STOPS */
bool bad;
byte crowned;                  /* the latest term with an elected leader */
byte k;                        /* loop counter, 0 between steps */

#define me        _pid
#define o1        ((me + 1) % N)
#define o2        ((me + 2) % N)
#define leads(p)  (lead[p] == p)
#define link(p, q) (!broken[(p) + (q) - 1])
#define c(p, q)   ((p) * N + (q))
#define leased(p) (leads(p) && !suspended[p] && !still[p] && (left[c(p, (p + 1) % N)] || left[c(p, (p + 2) % N)]))
#define newest    (term[0] > term[1] -> (term[0] > term[2] -> term[0] : term[2]) : (term[1] > term[2] -> term[1] : term[2]))
#define safe(p)   (!leased(p) || crowned <= term[p])

inline one() {
	bad = !safe(0) || !safe(1) || !safe(2);
	assert(!bad)                           /* fails if a node holds the lease and another was elected in a later term */
}

/* clean resets the leader state of node p. */
inline clean(p) {
	suspended[p] = false;
	for (k : p * N .. p * N + N - 1) { way[k] = 0; age[k] = 0; left[k] = 0 }
	k = 0
}

inline retire(p) { if :: leads(p) -> clean(p) :: else fi; lead[p] = NONE; promise[p] = 0; told[p] = false }

/* win makes this node the leader with the vote of q. */
inline win(q) {
	printf("%d is elected by %d\n", me, q);
	k = (term[me] > term[q] -> term[me] : term[q]) + 1;
	term[me] = k; term[q] = k; crowned = k; k = 0;
	retire(q); retire(me); lead[me] = me;
	one()
}

inline messages(q) {
	/* heartbeat or append */
	if
	:: d_step { !still[me] && leads(me) && link(me, q) && term[q] <= term[me] && lead[q] != me -> printf("%d follows %d\n", q, me); retire(q); term[q] = term[me]; lead[q] = me }
	:: d_step { !still[me] && leads(me) && link(me, q) && !way[c(me, q)] -> printf("%d sends a probe to %d\n", me, q); way[c(me, q)] = 1 }
	:: d_step { !still[me] && way[c(q, me)] == 1 && lead[me] == q && term[me] == term[q] -> printf("%d answers %d\n", me, q); promise[me] = L; way[c(q, me)] = 2
#ifdef NO_PROMISE
		; promise[me] = 0
#endif
	}
	:: d_step { !still[me] && way[c(me, q)] == 2 -> printf("%d counts the answer of %d\n", me, q);
		if :: L + LONG - age[c(me, q)] > left[c(me, q)] -> left[c(me, q)] = L + LONG - age[c(me, q)] :: else fi;
#ifdef LEASE_FROM_ARRIVAL
		left[c(me, q)] = L;
#endif
		way[c(me, q)] = 0; age[c(me, q)] = 0; one() }
	:: d_step { !still[me] && way[c(me, q)] -> way[c(me, q)] = 0; age[c(me, q)] = 0 }      /* lost, or too late */
	:: d_step { !still[me] && lead[me] == q && !leads(q) && link(me, q) -> printf("%d hears that %d leads no more\n", me, q); retire(me) }     /* Resigned */
	:: d_step { !still[me] && !leads(me) && lead[me] == NONE && link(me, q) && lead[q] == NONE && newest < TERMS -> win(q) }
	:: d_step { !still[me] && told[me] && link(me, q) && term[q] <= term[me] && newest < TERMS -> win(q) }         /* Hand: promises are ignored */
	:: d_step { !still[me] && leads(me) && link(me, q) && lead[q] == me && !suspended[me] -> printf("%d hands over to %d\n", me, q); told[q] = true
#ifndef HAND_OVER_LEASED
		; suspended[me] = true
#endif
	}
	:: d_step { !still[me] && leads(me) && term[q] > term[me] && link(me, q) -> retire(me); term[me] = term[q] }
	fi
}

/* breaks breaks a connection, or restores a broken one. */
inline breaks(p, q) {
	d_step {
		printf("the link of %d and %d breaks, or is whole again\n", p, q);
		broken[p + q - 1] = !broken[p + q - 1];
		if
		:: broken[p + q - 1] -> severed(p, q); severed(q, p)
		:: else
		fi
	}
}

/* severed is the reaction of p to a broken connection to q. */
inline severed(p, q) {
	way[c(p, q)] = 0; age[c(p, q)] = 0;
#ifndef HALF_OPEN
	left[c(p, q)] = 0;
	if :: leads(p) && broken[p + (p + 1) % N - 1] && broken[p + (p + 2) % N - 1] && term[p] < TERMS -> retire(p); term[p]++ :: else fi;
#endif
	if :: lead[p] == q -> promise[p] = 0 :: else fi
}

active [N] proctype node() {
	do
	:: messages(o1)
	:: messages(o2)
	:: d_step { lead[me] != NONE && !leads(me) && !promise[me] && !still[me] -> printf("%d forgets its leader\n", me); retire(me) }   /* Forget */
	:: d_step { leads(me) && newest < TERMS && !still[me] -> printf("%d steps down\n", me); retire(me); term[me]++ }   /* Step down */
#ifdef CLOCK_STOPS
	:: d_step { printf("%d stops, or goes on\n", me); still[me] = !still[me]; one() }
#endif
	od
}

active proctype world() {
	do
	:: d_step { true -> printf("a tick\n");
		for (k : 0 .. N - 1) { if :: promise[k] -> promise[k]-- :: else fi }
		for (k : 0 .. N * N - 1) {
			if :: left[k] && !still[k / N] -> left[k]-- :: else fi;
			if :: way[k] && age[k] <= L -> age[k]++ :: else fi
		}
		k = 0 }
	:: breaks(0, 1)
	:: breaks(0, 2)
	:: breaks(1, 2)
	od
}
