/* Serving: every later master has all confirmed entries, and applies them before it opens a port.
 *
 *     campaign ──▶ leader ──▶ term record in the log ──▶ applied ──▶ ports open ──▶ clients' entries ──▶ confirmed
 *
 * Each step corresponds to code:
 *
 *     Stand    loop.campaign and raft's votes. A term and its vote are flushed before they are sent.
 *     Record   node Node.commitTermRecord
 *     Open     node Node.startMaster, after the term record is applied [M8]
 *     Client   a proposal by the master of that term (Submit) [M11]
 *     Send     an append arrives
 *     Flush    writer.flush, and only then the response
 *     Commit   raft's rule, then applier.apply and the confirmation, for entries on the leader's own disk
 *     Crash    a power cut, which loses all unflushed entries
 *     Deliver  dispatch under a lease, that is, while no node has been elected in a later term (lease.pml)
 *
 * Not modelled: membership changes (members.pml), the timing of elections (elect.pml; here any node may campaign at any
 * time), messages in flight (a log is sent whole, and a late message is equivalent to an earlier or a lost one), and
 * raft's empty entry before the term record. All uncommitted proposals count as one entry. Terms and log are bounded.
 *
 * Properties: only one node confirms in a term. Every later leader has all confirmed entries. A node that delivers has
 * applied all confirmed entries; otherwise it could deliver a message whose acknowledgement was confirmed.
 */
#ifndef TERMS
#define TERMS 3
#endif
#define LENGTH 4
#define N 3

#define RECORD 1
#define CLIENT 2

byte log[12];                  /* by node: term * 4 + kind */
byte size[N], flushed[N], done[N];              /* entries in the log, on the disk, applied */
byte term[N];
bool leads[N];
byte held[N];                  /* of a leader: nodes whose disks have its whole log, as bits */
byte open[N];                  /* the term in which the ports were opened, 0: they are not */
byte truth[LENGTH], told;      /* all confirmed entries, and their number */
byte master[TERMS + 1];        /* the leader of each term, plus 1 */
byte crowned;                  /* the latest of these terms */
byte k, n, t, grants;          /* temporaries, 0 between steps */

#define me        _pid
#define o1        ((me + 1) % N)
#define o2        ((me + 2) % N)
#define at(p, i)  log[(p) * LENGTH + (i)]
#define last(p)   (size[p] -> at(p, size[p] - 1) / 4 : 0)
#define later(p)  (crowned > term[p])
#define newer(p, q) (term[p] > term[q] -> term[p] : term[q])
#define newest    (newer(0, 1) > term[2] -> newer(0, 1) : term[2])
#define room      (leads[me] && size[me] < LENGTH && (done[me] == size[me] || last(me) < term[me]))
#define applied   (done[me] && at(me, done[me] - 1) / 4 == term[me])

#ifdef NO_LOG_CHECK
#define current(p, q) true
#else
#define current(p, q) (last(p) > last(q) || last(p) == last(q) && size[p] >= size[q])
#endif
#ifdef OPEN_BEFORE_REIGN_RECORD
#define mayOpen   leads[me]
#else
#define mayOpen   (leads[me] && applied)
#endif
#ifdef OLD_REIGN_SERVES
#define serves    (leads[me] && open[me])
#else
#define serves    (leads[me] && open[me] == term[me])
#endif
#ifdef CONFIRM_BEFORE_MAJORITY
#define enough    true
#else
#define enough    (held[me] > 0)
#endif

inline win(q) {
	d_step { (!leads[me] || term[me] < newest) && current(me, q) && newer(me, q) < TERMS ->
		t = newer(me, q) + 1; term[me] = t; term[q] = t;
		printf("%d is elected in term %d by %d\n", me, t, q);
		assert(!master[t]); master[t] = me + 1;
		if :: t > crowned -> crowned = t :: else fi;
		leads[q] = false; held[q] = 0; leads[me] = true; held[me] = 0;
		for (k : 0 .. told - 1) { assert(size[me] > k && at(me, k) == truth[k]) }
		k = 0; t = 0
	}
}

inline send(q) {
	d_step { leads[me] && term[q] <= term[me] && (term[q] < term[me] || size[q] != size[me] || done[q] < done[me]) ->
		printf("%d sends to %d\n", me, q);
		n = 0;
		for (k : 0 .. LENGTH - 1) {
			if :: n == k && k < size[q] && k < size[me] && at(q, k) == at(me, k) -> n = k + 1 :: else fi;
			at(q, k) = at(me, k)
		}
		if :: flushed[q] > n -> flushed[q] = n :: else fi;
		size[q] = size[me]; term[q] = term[me]; leads[q] = false; held[q] = 0;
		if :: done[me] > done[q] -> done[q] = (done[me] < flushed[q] -> done[me] : flushed[q]) :: else fi;
#ifdef ANSWER_BEFORE_FLUSH
		held[me] = held[me] | (1 << q);
#endif
		k = 0; n = 0
	}
}

/* tell reports this node's flushed log to q, if q is its leader. */
inline tell(q) {
	if :: leads[q] && term[q] == term[me] && size[q] == size[me] -> held[q] = held[q] | (1 << me) :: else fi
}

active [N] proctype node() {
end:	do
	:: win(o1)
	:: win(o2)
	:: send(o1)
	:: send(o2)
	:: d_step { flushed[me] < size[me] -> printf("%d flushes\n", me); flushed[me] = size[me]; tell(o1); tell(o2) }
	:: d_step { room && last(me) < term[me] -> printf("%d logs its reign record\n", me);
		at(me, size[me]) = term[me] * 4 + RECORD; size[me]++; held[me] = 0 }
	:: d_step { room && serves -> printf("%d takes a client's entry\n", me);
		at(me, size[me]) = term[me] * 4 + CLIENT; size[me]++; held[me] = 0 }
	:: d_step { leads[me] && done[me] < size[me] && flushed[me] == size[me] && last(me) == term[me] && enough ->
		printf("%d confirms up to %d\n", me, size[me]);
		for (k : 0 .. size[me] - 1) {
			if :: k < told -> assert(truth[k] == at(me, k)) :: else -> truth[k] = at(me, k); told = k + 1 fi
		}
		k = 0; done[me] = size[me] }
	:: d_step { mayOpen && !open[me] -> printf("%d opens its ports\n", me); open[me] = term[me] }
	:: d_step { open[me] && (!leads[me] || open[me] != term[me]) -> printf("%d closes its ports\n", me); open[me] = 0 }
	/* Deliver */
	:: d_step { serves && !later(me) && done[me] < told -> printf("%d delivers what is long acknowledged\n", me); assert(false) }
	:: d_step { size[me] > flushed[me] || leads[me] -> printf("%d loses its power\n", me);
		for (k : flushed[me] .. LENGTH - 1) { at(me, k) = 0 }
		k = 0; size[me] = flushed[me]; leads[me] = false; held[me] = 0; open[me] = 0;
#ifdef VOTE_NOT_FLUSHED
		term[me] = last(me)
#endif
	}
	od
}
