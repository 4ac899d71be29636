/* Growth: standalone nodes are reconfigured as a cluster of three. One history continues; the others never join it.
 *
 *     alone ──Begin: both others are seen empty──▶ serves alone ──Take, Take──▶ three copies, three voters
 *       │                                                            ▲
 *       └──Wipe: an operator keeps another node's store───▶ empty ───┘
 *
 * Each step corresponds to code:
 *
 *     Show, Hide   the other nodes' view of a node: replica handler.Up and Down
 *     Approve      an operator pins the keys of the other nodes on a standalone node; the token has the same effect
 *     Begin        membership.Decide on the only member, which adds its first learner. With ZooKeeper, the driver has
 *                  already claimed the record (zookeeper Driver.createRecord).
 *     Take         a learner installs a snapshot
 *     Found, Join  membership.Found and loop.bootstrap; found.pml models them in full
 *     Wipe         the action that the log asks of an operator, after each node has logged why it does not serve
 *
 * By default, ZooKeeper's record decides. With -DPEERS, the list of peers decides.
 *
 * A node takes no step while it is down, and the others' view of it may be arbitrarily stale. Each node starts with or
 * without its own store. A stranger may answer as an empty node in the place of a node that is not visible. Not modelled:
 * lost disks (see found.pml and members.pml), raft's joint change that makes the learners voters, and a stranger in a
 * bootstrap, which trusts the first contact.
 *
 * Properties: two histories are never served. When no step is possible any more, there is one cluster.
 */
#define N 3
#define NEW 4                  /* the cluster that empty nodes bootstrap */

byte home[N];                  /* the cluster that the store belongs to, 0: empty */
bool there[N];                 /* the node is visible to the others */
byte shown[N];                 /* the value of home that the others see */
bool serves[NEW + 1];          /* by cluster */
bool approved[N];              /* the node has pinned the keys of the others */
byte record;                   /* the cluster in the ZooKeeper record */

#define me        _pid
#define other(n)  ((me + (n)) % N)
#define sees(p)   (there[p] && !shown[p])
#define store(p)  (there[p] && shown[p])
#define alone(p)  (home[p] == (p) + 1 && !serves[home[p]])
#define one       (home[0] && home[0] == home[1] && home[1] == home[2])
#define members   ((home[0] == NEW) + (home[1] == NEW) + (home[2] == NEW))

#if defined(BEGIN_BESIDE_STORES)
#define may       (approved[me] && there[other(1)] && there[other(2)])
#elif defined(BEGIN_WITH_STRANGER)
#define may       (!store(other(1)) && !store(other(2)))
#else
#define may       (approved[me] && sees(other(1)) && sees(other(2)))
#endif
#if defined(PEERS) || defined(BEGIN_WITHOUT_RECORD)
#define mine      true
#else
#define mine      (!record || record == home[me])
#endif
#ifdef PEERS
#define enough    (sees(other(1)) && sees(other(2)))
#else
#define enough    (!record && (sees(other(1)) || sees(other(2))) && !store(other(1)) && !store(other(2)))
#endif

inline serve(c) {
	serves[c] = true;
	assert(serves[1] + serves[2] + serves[3] + serves[NEW] == 1)
}

active [N] proctype node() {
	if :: home[me] = me + 1 :: skip fi;
	do
	:: d_step { !there[me] || shown[me] != home[me] -> there[me] = true; shown[me] = home[me]; printf("%d shows its store: %d\n", me, home[me]) }
	:: d_step { there[me] && !one -> there[me] = false; shown[me] = 0; printf("%d is not seen any more\n", me) }
	:: d_step { alone(me) && !approved[me] -> approved[me] = true; printf("a person approves the others on %d\n", me) }
	:: d_step { alone(me) && may && mine -> printf("%d begins to grow\n", me);
#ifndef BEGIN_WITHOUT_RECORD
		record = home[me];
#endif
		serve(home[me]) }
	:: d_step { !home[me] && serves[other(1) + 1] && home[other(1)] == other(1) + 1 -> home[me] = other(1) + 1; printf("%d is fed by %d\n", me, other(1)) }
	:: d_step { !home[me] && serves[other(2) + 1] && home[other(2)] == other(2) + 1 -> home[me] = other(2) + 1; printf("%d is fed by %d\n", me, other(2)) }
	:: d_step { !home[me] && !members && enough -> home[me] = NEW; record = NEW; printf("%d founds a cluster\n", me) }
	:: d_step { !home[me] && members -> home[me] = NEW; printf("%d joins it\n", me);
		if :: !serves[NEW] -> serve(NEW) :: else fi }
	:: d_step { alone(me) && !members && (alone(other(1)) || alone(other(2))) || alone(me) && serves[NEW] ->
		home[me] = 0; approved[me] = false; there[me] = false; shown[me] = 0; printf("%d is emptied by a person\n", me) }
	:: one -> break
	od
}
