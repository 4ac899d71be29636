/* Membership: no committed entry is lost when a disk is lost, a voter stays down, or a spare node joins.
 *
 *     node     0      1      2 ─ down ─ down for long    3 (spare, empty)
 *     voter   [0]    [1]    [2] ◀── JOINS: learner, caught up, joint change, leave ──┘
 *              ▲ RETURNS: the same for a wiped node under its new identity, 4
 *
 * A log holds four entries. An entry is data, a joint change {new voter, old voter}, or the end of a joint change.
 * Each step corresponds to code:
 *
 *     Stand   raft's election with its log check, in one step. Any subset of the voters in the candidate's membership
 *             table may vote.
 *     Send    an append and its response, also to a learner
 *     Change  loop.decide with membership.Decide (a voter is lost and the new node has caught up), then loop.reconfigure;
 *             one change at a time
 *     Leave   raft leaves the joint configuration automatically
 *     Commit  raft's rule with both halves of a joint configuration, immediately followed by loop.configure
 *     Wipe    an empty directory: replica openIdentity or Node.resetIdentity
 *
 * A node that is down or partitioned takes no step. A response may be counted after its sender has lost its disk.
 *
 * Not modelled: messages in flight (an append is sent whole, and a late message is equivalent to an earlier or a lost
 * one), crashes that keep the disk (raft's state is flushed first, so a restart is a pause), the entry that adds a
 * learner (a learner has no vote, so it is only a copy), and names. Terms and log are bounded, and one disk may be lost.
 *
 * Properties: a new master has every committed entry. No two nodes commit different entries. Every member table has
 * three voters, and the two that stay form a quorum. A voter that is only restarting is not replaced.
 */
#ifndef TERMS
#define TERMS 2
#endif
#ifndef LENGTH
#define LENGTH 4
#endif
#define PLACES 4

#define DATA    1
#define LEAVE   2
#define JOINS   3              /* the spare node replaces voter 2 */
#define RETURNS 4              /* the wiped node replaces its former identity */
#define NONE    9

byte who[PLACES] = { 0, 1, 2, 3 };
byte log[16];                  /* by node: term * 8 + kind */
byte size[PLACES], term[PLACES], done[PLACES];   /* done: committed and applied, in the node's own view */
bool leads[PLACES];
byte held[PLACES];             /* of a leader: identities that hold its whole log, as bits */
byte in[PLACES] = 7, out[PLACES];               /* its table: identities as bits, both halves */
byte truth[LENGTH], told;      /* all committed entries, and their number */
byte wiped = NONE;             /* the node that lost its disk */
byte away;                     /* voter 2: 1: down, 2: down for longer than the replacement timeout */
byte k, n, t, grants;          /* temporaries, 0 between steps */

#define me        _pid
#define at(p, i)  log[(p) * LENGTH + (i)]
#define bit(i)    (1 << (i))
#define has(s, i) (((s) >> (i)) & 1)
#define count(s)  (has(s, 0) + has(s, 1) + has(s, 2) + has(s, 3) + has(s, 4))
#define most(s, of)  (!(of) || count((s) & (of)) * 2 > count(of))
#define last(p)   (size[p] -> at(p, size[p] - 1) / 8 : 0)
#define newer(p, q) (term[p] > term[q] -> term[p] : term[q])
#define newest    (newer(0, 1) > newer(2, 3) -> newer(0, 1) : newer(2, 3))
#define kind(e)   ((e) % 8)
/* uncommitted proposals count as one entry, and the first entry of a term commits the earlier ones */
#define room      (leads[me] && here(me) && size[me] < LENGTH && (done[me] == size[me] || last(me) < term[me]))
#define conf(p, i) (kind(at(p, i)) > DATA)
/* a change is in the log and not applied */
#define changing(p) (size[p] > 0 && done[p] < 1 && conf(p, 0) || size[p] > 1 && done[p] < 2 && conf(p, 1) \
	|| size[p] > 2 && done[p] < 3 && conf(p, 2) || size[p] > 3 && done[p] < 4 && conf(p, 3))

#ifdef NO_LOG_CHECK
#define current(p, q) true
#else
#define current(p, q) (last(p) > last(q) || last(p) == last(q) && size[p] >= size[q])
#endif
/* A node that is down takes no step, for any length of time. Only the rule about the replacement timeout depends
 * on the duration: see -DRESTARTS. */
#ifdef RESTARTS
#define here(p)   (p != 2 || !away)
#ifdef SURPLUS_REPLACES_AT_ONCE
#define longGone  (away > 0)
#else
#define longGone  (away == 2)
#endif
#else
#define here(p)   true
#define longGone  true
#endif

/* grant optionally lets node q vote for this node. */
inline grant(q) {
	if
	:: q != me && here(q) && has(in[me] | out[me], who[q]) && current(me, q) -> if :: grants = grants | bit(q) :: skip fi
	:: else
	fi
}

/* tables derives the member table from the entries that node p has applied. */
inline tables(p) {
	in[p] = 7; out[p] = 0;
	for (k : 0 .. done[p] - 1) {
		n = (kind(at(p, k)) == JOINS -> 3 : 4); t = (n == 3 -> 2 : wiped);
		if
#if defined(JOINT_CHANGE_SKIPPED)
		:: kind(at(p, k)) > LEAVE -> in[p] = (in[p] & ~bit(t)) | bit(n)
#elif defined(ADD_THEN_REMOVE)
		:: kind(at(p, k)) > LEAVE -> in[p] = in[p] | bit(n); out[p] = in[p]
		:: kind(at(p, k)) == LEAVE -> n = (has(in[p], 3) && has(in[p], 2) -> 2 : wiped); in[p] = in[p] & ~bit(n); out[p] = 0
#else
		:: kind(at(p, k)) > LEAVE -> out[p] = in[p]; in[p] = (in[p] & ~bit(t)) | bit(n)
		:: kind(at(p, k)) == LEAVE -> out[p] = 0
#endif
		:: else
		fi
	}
	assert(count(in[p]) == 3 && (!out[p] || count(out[p]) == 3 && count(in[p] & out[p]) == 2));
	k = 0; n = 0; t = 0
}

inline append(e) { at(me, size[me]) = term[me] * 8 + e; size[me]++; held[me] = 0 }

/* send copies this node's log to q. */
inline send(q) {
	d_step { leads[me] && here(me) && q != me && here(q) && term[q] <= term[me] && (has(in[me] | out[me], who[q]) || done[me] == size[me]) &&
		(term[q] < term[me] || size[q] != size[me] || done[q] < done[me] || !has(held[me], who[q])) ->
		printf("%d sends to %d\n", me, q);
		for (k : 0 .. LENGTH - 1) { at(q, k) = at(me, k) }
		k = 0; size[q] = size[me]; term[q] = term[me]; leads[q] = false; held[q] = 0;
		held[me] = held[me] | bit(who[q]);
		if :: done[me] > done[q] -> done[q] = done[me] :: else fi;
		tables(q)
	}
}

active [PLACES] proctype place() {
end:	do
	/* Stand */
	:: atomic { here(me) && has(in[me] | out[me], who[me]) && (!leads[me] || term[me] < newest) && term[me] < TERMS ->
		grant(0); grant(1); grant(2); grant(3);
		d_step {
			t = term[me];
			for (k : 0 .. PLACES - 1) {
				if :: has(grants, k) -> if :: term[k] > t -> t = term[k] :: else fi; n = n | bit(who[k]) :: else fi
			}
			n = n | bit(who[me]); t++;
			if
			:: t <= TERMS && most(n, in[me]) && most(n, out[me]) ->
				printf("%d is elected in term %d\n", me, t);
				for (k : 0 .. PLACES - 1) { if :: has(grants, k) -> term[k] = t; leads[k] = false; held[k] = 0 :: else fi }
				term[me] = t; leads[me] = true; held[me] = 0;
				for (k : 0 .. told - 1) { assert(size[me] > k && at(me, k) == truth[k]) }
				k = 0
			:: else
			fi;
			k = 0; n = 0; t = 0; grants = 0
		} }
	:: send(0)
	:: send(1)
	:: send(2)
	:: send(3)
	:: d_step { room -> printf("%d appends data\n", me); append(DATA) }
	/* Change */
#ifndef NO_SURPLUS
	:: d_step { room && !out[me] && !changing(me) &&
		longGone && has(in[me], 2) && !has(in[me], 3) && has(held[me], 3) ->
		printf("%d replaces member 2 with the surplus node\n", me); append(JOINS);
#ifdef RESTARTS
		assert(away == 2)
#endif
	}
#endif
	:: d_step { room && !out[me] && !changing(me) &&
		wiped != NONE && has(in[me], wiped) && !has(in[me], 4) && has(held[me], 4) ->
		printf("%d replaces member %d with its new identity\n", me, wiped); append(RETURNS) }
	:: d_step { room && out[me] && !changing(me) -> printf("%d leaves the joint\n", me); append(LEAVE) }
	/* Commit */
	:: d_step { leads[me] && here(me) && done[me] < size[me] && last(me) == term[me] &&
		most(held[me] | bit(who[me]), in[me]) && most(held[me] | bit(who[me]), out[me]) ->
		printf("%d commits %d entries\n", me, size[me]);
		for (k : 0 .. size[me] - 1) {
			if :: k < told -> assert(truth[k] == at(me, k)) :: else -> truth[k] = at(me, k); told = k + 1 fi
		}
		k = 0; done[me] = size[me]; tables(me) }
#ifndef DISKS_LAST
	:: d_step { (me == 0 || me == 2) && wiped == NONE -> printf("%d loses its disk\n", me);
		wiped = me; term[me] = 0; size[me] = 0; done[me] = 0; leads[me] = false; held[me] = 0; in[me] = 7; out[me] = 0;
		for (k : 0 .. LENGTH - 1) { at(me, k) = 0 }
		k = 0;
#ifndef FORMER_SELF_VOTES
		in[me] = 0; who[me] = 4
#endif
	}
#endif
#ifdef RESTARTS
	:: d_step { me == 2 && away < 2 -> away++; printf("2 is away: %d\n", away) }
	:: d_step { me == 2 && away -> away = 0; printf("2 is here again\n") }
#endif
	od
}
