/* Tags: an edge learns from its own log what became of the requests that a former master did not answer.
 *
 *     request ──▶ master refuses it, or proposes it with tag(session, number) ──▶ log ──▶ answer
 *     resume:     its tag is in the log: confirmed.   Only a later tag is: failed.   Otherwise: sent again.
 *
 * One edge sends persistent messages on one line. Each step corresponds to code in package broker:
 *
 *     Elect    MarkTerm. Earlier masters keep running, but their proposals no longer commit.
 *     Open     AwaitEdges logs the admission and opens the gate (master/relay_gate.go)
 *     Admit    ServeEdge admits a session without clients after the gate has opened (master/relay.go)
 *     Refuse, Propose  the relay executes the next request
 *     Commit   the master's oldest proposal is committed and confirmed
 *     Apply, Skip  Edge.Observe reports an entry, or a snapshot that hides the entry (edge/log.go)
 *     Attach   Edge.Attach, to any master, resolves the unanswered requests (edge/resume.go)
 *     Leave    the edge stops reading its stream. The master does not notice, and still executes what was sent.
 *     Close    the edge closes its clients. The next session numbers its requests from the start, and sends only one.
 *
 * A paused node takes no step. The edge's log lags by any number of entries. An edge without unanswered requests counts
 * as an edge without clients. A resuming edge may send requests before it is admitted.
 *
 * Not modelled: non-persistent sends, requests that need several batches, and deliveries (resume.pml). Only a snapshot
 * clears the standing here, so the edge resumes in more cases than the code does.
 *
 * Properties: a confirmed send is in the log. A failed send is never in the log. No send is in the log twice, or after
 * a later send of its session.
 *
 * With -DWITNESS=n, the checker reports a send that is confirmed after the edge has sent it again n times.
 */
#ifndef TERMS
#define TERMS 3
#endif
#ifndef SENDS
#define SENDS 2
#endif

mtype = { TERM, ADMITTED, TAG, CONFIRMED, FAILED };

/* The masters, by term. Messages 0 to SENDS - 1 belong to session 1, and message SENDS belongs to session 2. */
byte term = 1;
bool open[TERMS + 1];
byte waiting[TERMS + 1];       /* the session that waits for its admission */
byte served[TERMS + 1];        /* the admitted sessions, as bits */
chan requests[TERMS + 1] = [2 * SENDS] of { byte };
chan proposals[TERMS + 1] = [2 * SENDS] of { byte };

/* The edge. */
chan lag = [3 * TERMS + SENDS + 2] of { mtype, byte };       /* entries that the edge has yet to apply */
chan answers = [2 * SENDS] of { mtype, byte };
byte session = 1;
byte latest = 1;               /* the latest term record in the edge's log, 0: unknown */
bool standing;
byte peer, met;                /* the term of the master whose stream the edge reads (0: none), and of the last one */
byte next;                     /* the next message */
byte unanswered, tagged;       /* request numbers, as bits */

/* History, which no rule reads. */
byte logged, failed;           /* messages, as bits */
byte repeats[SENDS + 1];
mtype kind; byte m, k;         /* temporaries, 0 between steps */

#define t            (_pid + 1)
#define bitOf(i)     (1 << (i))
#define sessionOf(i) ((i) < SENDS -> 1 : 2)
#define numberOf(i)  ((i) % SENDS)
#define messageOf(n) ((session - 1) * SENDS + (n))
#define heard(i)     (peer == t && sessionOf(i) == session)

#ifdef RESUME_BEFORE_TERM_RECORD
#define caughtUp     true
#else
#define caughtUp     (latest == t)
#endif
#ifdef SAME_MASTER_TWICE
#define another      (len(requests[t]) <= SENDS)       /* only the bound of the channel */
#else
#define another      (met != t)
#endif
#ifdef EXECUTE_BEFORE_OPENED
#define admitted(s)  (served[t] & bitOf(s) || waiting[t] == s)
#else
#define admitted(s)  (served[t] & bitOf(s))
#endif
#ifdef DEPOSED_MASTER_COMMITS
#define commits      true
#else
#define commits      (t == term)
#endif
#ifdef SESSION_REUSED
#define own(i)       true
#else
#define own(i)       (sessionOf(i) == session)
#endif
#ifdef REFUSED_SENT_AGAIN
#define overtaken(n) false
#else
#define overtaken(n) (tagged >> (n + 1))
#endif
#define executable   (admitted(1) && requests[t]?[0] || admitted(1) && SENDS > 1 && requests[t]?[1] || \
                      admitted(1) && SENDS > 2 && requests[t]?[2] || admitted(2) && requests[t]?[SENDS])

/* answer gives the client the outcome of a send. */
inline answer(outcome, i) {
	printf("the client learns: %d %e\n", i, outcome);
	unanswered = unanswered & ~bitOf(numberOf(i));
	if
	:: outcome == CONFIRMED -> assert(logged & bitOf(i));
#ifdef WITNESS
		assert(repeats[i] < WITNESS)
#endif
	:: else -> assert(!(logged & bitOf(i))); failed = failed | bitOf(i)
	fi
}

inline admit() {
	if
	:: waiting[t] -> lag!ADMITTED, waiting[t]; served[t] = served[t] | bitOf(waiting[t]); waiting[t] = 0
	:: else
	fi
}

/* retire clears a deposed master that the edge does not hear. Its steps have no effect, and would only add states. */
inline retire() {
#ifndef DEPOSED_MASTER_COMMITS
	for (k : 1 .. term - 1) {
		if
		:: k != peer ->
			do :: requests[k]?_ :: empty(requests[k]) -> break od;
			do :: proposals[k]?_ :: empty(proposals[k]) -> break od;
			waiting[k] = 0; served[k] = 0
		:: else
		fi
	}
#endif
	k = 0
}

active [TERMS] proctype master() {
end:	do
	/* Elect */
	:: d_step { t == term + 1 -> printf("term %d begins\n", t); term = t; lag!TERM, t; retire() }
	/* Open, Admit */
	:: d_step { t == term && (!open[t] || waiting[t]) -> printf("master %d admits session %d\n", t, waiting[t]);
		open[t] = true; admit() }
	/* Refuse, Propose */
	:: d_step { executable -> requests[t]?m; printf("master %d refuses %d\n", t, m);
		if :: heard(m) -> answers!FAILED, m :: else fi; m = 0 }
	:: d_step { executable -> requests[t]?m; printf("master %d proposes %d\n", t, m); proposals[t]!m; m = 0 }
	/* Commit */
	:: d_step { commits && nempty(proposals[t]) -> proposals[t]?m; printf("master %d commits %d\n", t, m);
		assert(!(logged & bitOf(m)));
		assert(!(failed & bitOf(m)));
		assert(m == SENDS || logged % bitOf(SENDS) < bitOf(m));
		logged = logged | bitOf(m);
#ifndef NO_TAG
		lag!TAG, m;
#endif
		if :: heard(m) -> answers!CONFIRMED, m :: else fi; m = 0 }
#ifdef DOUBT_IS_REFUSAL
	:: d_step { nempty(proposals[t]) && empty(answers) -> proposals[t]?<m>; printf("master %d gives up on %d\n", t, m);
		if :: heard(m) -> answers!FAILED, m :: else fi; m = 0 }
#endif
	/* Attach, a step of the edge */
	:: d_step { !peer && (unanswered -> t <= term && caughtUp && standing && another && !open[t] : t == term) ->
		printf("the edge attaches to master %d\n", t);
		peer = t; met = t; waiting[t] = (served[t] & bitOf(session) -> 0 : session);
		for (k : 0 .. SENDS - 1) {
			if
			:: !(unanswered & bitOf(k))
			:: else ->
				if
				:: tagged & bitOf(k) -> answer(CONFIRMED, messageOf(k))
				:: !(tagged & bitOf(k)) && overtaken(k) -> answer(FAILED, messageOf(k))
				:: else -> requests[t]!messageOf(k);
#ifdef WITNESS
					repeats[messageOf(k)]++
#endif
				fi
			fi
		}
		k = 0 }
	od
}

active proctype edge() {
end:	do
	:: d_step { peer && (unanswered || served[peer] & bitOf(session)) && next < SENDS + session - 1 ->
		printf("the edge sends %d\n", next);
		requests[peer]!next; unanswered = unanswered | bitOf(numberOf(next)); next++ }
	:: d_step { peer && nempty(answers) -> answers?kind, m;
		if :: sessionOf(m) == session && unanswered & bitOf(numberOf(m)) -> answer(kind, m) :: else fi;
		kind = 0; m = 0 }
	/* Apply, Skip. Only a resume reads their results, so the model delays them until then. */
	:: d_step { !peer && unanswered && nempty(lag) -> lag?kind, m; printf("the edge applies %e %d\n", kind, m);
		if
		:: kind == TERM -> latest = m
		:: kind == ADMITTED && m == session -> standing = true
		:: kind == TAG && own(m) -> tagged = tagged | bitOf(numberOf(m))
		:: else
		fi;
		kind = 0; m = 0 }
	:: d_step { !peer && unanswered && nempty(lag) -> lag?_, _; printf("the edge skips an entry in a snapshot\n");
		latest = 0;
#ifndef SNAPSHOT_KEEPS_STANDING
		standing = false
#endif
	}
	/* Leave, Close */
	:: d_step { peer -> printf("the edge leaves its stream\n"); peer = 0;
#ifndef OLD_STREAM_READ
		do :: answers?_, _ :: empty(answers) -> break od;
#endif
		retire() }
	:: d_step { !peer && unanswered && session == 1 -> printf("the edge closes its clients\n");
		session = 2; next = SENDS; unanswered = 0; tagged = 0; standing = false; met = 0 }
	od
}
