/* Recovery: an operator creates a new cluster from one store, and the other nodes turn out not to be lost.
 *
 *     former ──Recover: its node is stopped──▶ chosen ──Begin: no former member is up──▶ serves
 *       └──Heed: the successor is up──▶ fenced ──Empty: an operator──▶ empty ──Feed──▶ member of the new cluster
 *
 * Each step corresponds to code:
 *
 *     Recover  replica.Refound
 *     Begin    loop.serveAlone
 *     Heed     Node.Fence, whose result is durable
 *     Elect    two former members elect a leader, unless they see the successor (loop.seekingSuccessor)
 *     Pose     a stranger claims to be a successor or a former member, but cannot prove the secret in the member table
 *
 * The operator may be mistaken: the former cluster may still be serving when the store is chosen.
 *
 * Nodes that are up can reach each other; broken connections are not modelled. A node that cannot reach the successor
 * is not fenced, so the operator must make sure that the other nodes are lost. The model also assumes that the
 * successor is up when former members return. SUCCESSOR_AWAY shows what happens beyond this limit. With ZooKeeper, the
 * record fences the former members instead.
 *
 * Properties: one cluster never has two histories, and two histories are never served at once. The abandoned history
 * is never served after the new one has been. No node is fenced without a successor, and only a former member keeps
 * the recovered node from serving.
 */
#define N      3
#define FORMER 1
#define NEW    2

byte home[N] = FORMER;         /* the cluster that is recorded in the store, 0: empty */
byte history[N] = FORMER;      /* the cluster whose entries the store has */
bool up[N];
bool givenup[N];               /* durable */
bool recovered;                /* an operator has started the only recovery */
byte kept;                     /* the node that the operator chose */
bool old_serves, new_serves;
bool stranger;                 /* a stranger is connected to every node */
bool begun;                    /* the new cluster has served: durable */

#define me          _pid
#define other(n)    ((me + (n)) % N)
#define votes(p)    (up[p] && home[p] == FORMER && history[p] == FORMER && !givenup[p])
#define majority    (votes(0) + votes(1) + votes(2) >= 2)
#define former(p)   (up[p] && history[p] == FORMER)
#define successor   (begun && up[kept])
#define meet(a, b)  (home[a] && home[a] == home[b] && history[a] != history[b] && up[a] && up[b])

#if defined(NOBODY_HEEDS) || defined(SECRET_NOT_INHERITED)
#define heeded      false
#elif defined(FENCE_WITHOUT_SECRET)
#define heeded      (successor || stranger)
#else
#define heeded      successor
#endif
#define alone       (begun || !former(other(1)) && !former(other(2)))
#if defined(SERVE_BESIDE_FORMER)
#define clear       true
#elif defined(WAIT_WITHOUT_SECRET)
#define clear       (alone && (begun || !stranger))
#else
#define clear       alone
#endif
#ifdef SUCCESSOR_AWAY
#define free        true
#else
#define free        (me != kept || !begun || !((history[other(1)] == FORMER && !givenup[other(1)]) || (history[other(2)] == FORMER && !givenup[other(2)])))
#endif

inline look() {
	assert(!meet(0, 1) && !meet(1, 2) && !meet(0, 2));
	assert(!(old_serves && new_serves))
}

active [N] proctype node() {
	do
	:: d_step { !up[me] -> up[me] = true; printf("%d starts\n", me); look() }
	:: d_step { up[me] && (!recovered || free) -> up[me] = false; printf("%d stops\n", me);
#ifdef HEEDED_UNTIL_RESTART
		givenup[me] = false;
#endif
		if :: !majority -> old_serves = false :: else fi;
		if :: recovered && me == kept -> new_serves = false :: else fi }
	:: d_step { votes(me) && majority && !old_serves && !heeded -> old_serves = true; printf("%d is elected by former members\n", me);
		assert(!begun); look() }
	:: d_step { !recovered && !up[me] && history[me] == FORMER -> recovered = true; kept = me; history[me] = NEW;
#ifndef SAME_IDENTITY
		home[me] = NEW;
#endif
		printf("a person takes the store of %d\n", me) }
	:: d_step { recovered && me == kept && up[me] && !new_serves && clear -> new_serves = true; begun = true; printf("%d serves alone\n", me); look() }
	:: d_step { up[me] && home[me] == FORMER && history[me] == FORMER && heeded && !givenup[me] -> givenup[me] = true; printf("%d gives up\n", me);
		assert(begun) }
	:: d_step { !stranger -> stranger = true; printf("a stranger poses as a relative\n") }
	:: d_step { recovered && me == kept && up[me] && alone -> assert(clear) }
	:: d_step { givenup[me] && !up[me] -> home[me] = 0; history[me] = 0; givenup[me] = false; printf("%d is emptied by a person\n", me) }
	:: d_step { up[me] && !home[me] && new_serves -> home[me] = home[kept]; history[me] = NEW; printf("%d is fed\n", me); look() }
	od
}
