/* Resume: consumers keep their deliveries through a change of master, and no message has two owners.
 *
 *     term record ──▶ edges send claims ──▶ master adopts them ──▶ [admitted..., opened] applied ──▶ deliveries
 *
 * Two edges have one consumer each, and compete for one message. Each step corresponds to code in package broker:
 *
 *     Elect    MarkTerm, by a gated or an ungated master
 *     Restore  AwaitEdges fixes the list of sessions and adopts their claims (master/relay_claims.go)
 *     Propose  AwaitEdges proposes the batch [admitted..., opened], without the sessions dropped since Restore
 *     Commit   the master's oldest proposal is committed and applied
 *     Admit    ServeEdge admits a session without clients after the gate has opened (master/relay.go)
 *     Drop     ServeEdge loses a stream, or gives up on a silent edge
 *     Deliver, Execute  the relay sends the message, or executes an acknowledgement (HELD) or a return (RETURNING)
 *     Revoke   the master closes one connection, for example for an operator. It logs nothing.
 *     Apply, Skip  Edge.Observe reports an entry, or a snapshot that hides the entry (edge/log.go)
 *     Attach   Edge.Attach sends the edge's claim (edge/resume.go)
 *     Leave, Close  the edge stops reading a dead stream, or closes its clients. Close needs no reason.
 *
 * A paused edge takes no step. The log of edge 0 lags by up to LAG entries. Edge 1 applies each entry at once, and
 * keeps its session. An edge without a delivery counts as an edge without clients. Every acknowledgement is the commit
 * of a transaction. With -DVOLATILE, a failover loses the message or passes it on in a handover, and a second message
 * may get its place.
 *
 * Not modelled: steps of a deposed master (it has no lease and commits nothing, but an edge may still read what it sent
 * earlier), two streams of one edge at one master, and the tags of requests. See tags.pml for all three. The edge's
 * lease is not modelled either: a consumer may receive a delivery that the master has already released. Deliveries have
 * no counts, so two weak claims always close both connections.
 *
 * Properties: at most one consumer can commit the acknowledgement of a message. The acknowledgement is committed at
 * most once, and removes the message that the consumer received. No master adopts a delivery that an earlier master
 * released, except by Revoke or at the consumer's request. Two strong claims meet only after Revoke.
 *
 * With -DWITNESS=n, the checker reports an acknowledgement that is committed after n resumes. -DINTERRUPTED also
 * demands a failover between Restore and the opening of the gate. -DAFTER_LATE_ADMISSION demands a late admission.
 */
#ifndef TERMS
#define TERMS 3
#endif
#ifndef FAULTS
#define FAULTS 1                /* lost streams, and connections that the master closes */
#endif
#define LAG 2

mtype = { GATED, UNGATED, ADMITTED, OPENED, DROPPED, ACK };   /* entries of the log */
mtype = { SHUT, RESTORED, PROPOSED, OPEN };                   /* the gate */
mtype = { WAITING, LISTED, SERVED, DROPPING };                /* a stream at the master */
mtype = { LIVE, DEAD };                                       /* a stream at the edge */
mtype = { HELD, ACKING, RETURNING, EMPTY };                   /* a delivery */
mtype = { DELIVERY, ENDED };                                  /* frames for an edge */

/* The latest master. */
byte term = 1;
mtype gate = SHUT;
chan proposals = [FAULTS + 3] of { mtype, byte };        /* an entry and its edge */
mtype link[2];                 /* the state of the edge's stream, 0: none */
byte linked[2];                /* the session of that stream */
byte listed[2];                /* the session in the batch that opens the gate */
mtype claim[2];                /* HELD is a strong claim, RETURNING a weak one */
bit claimed[2];                /* the message that is claimed */
mtype has[2];                  /* the delivery as the master knows it */
bit message;                   /* the message at the place */
bool gone;

/* The edges and their streams. */
chan lag = [LAG] of { mtype, byte };            /* entries that edge 0 has yet to apply */
byte session[2] = 1;
byte latest[2] = 1;            /* the latest term record in the edge's log, 0: unknown */
bool standing[2];
bool inTerm[2];                /* the latest term has admitted the session */
mtype peer[2];                 /* the stream that the edge reads, 0: none */
mtype holds[2];                /* the delivery as the edge knows it */
bit received[2];               /* the message of that delivery */
mtype down[2];                 /* the frame on its way to the edge */

/* Bounds and history, which no rule reads. */
byte faults, resumes[2];
bool released[2], excused[2], revoked, late[2], interrupted;
mtype kind, oldest; byte arg, its, k;           /* temporaries, 0 between steps */

#define me        _pid
#define alive(e)  (peer[e] == LIVE)
#define owns(e)   (has[e] == HELD || has[e] == ACKING)
#define valid(e)  (claim[e] && !gone && same(e))

#ifdef DELIVER_BEFORE_OPENED
#define serving   (gate == OPEN || gate == PROPOSED)
#define served(e) (link[e] == SERVED || link[e] == LISTED)
#else
#define serving   (gate == OPEN)
#define served(e) (link[e] == SERVED)
#endif
#ifdef RESUME_BEFORE_TERM_RECORD
#define caughtUp  true
#else
#define caughtUp  (latest[me] == term)
#endif
#ifdef RESUME_AFTER_OPENED
#define inTime    true
#else
#define inTime    (gate == SHUT)
#endif
#ifdef CLAIM_BY_PLACE_ALONE
#define same(e)   true
#else
#define same(e)   (claimed[e] == message)
#endif
#ifdef NO_WEAK_CLAIMS
#define strength  HELD
#else
#define strength  (holds[me] == RETURNING -> RETURNING : HELD)
#endif
#ifdef WEAK_CLAIM_STAYS
#define yields(e) false
#else
#define yields(e) (claim[e] == RETURNING && (owns(1 - e) || valid(1 - e) && claim[1 - e] == HELD))
#endif
#ifdef DOUBLE_CLAIM_ADOPTED
#define conflict  false
#else
#define conflict  (valid(0) && valid(1) && claim[0] == HELD && claim[1] == HELD)
#endif
#ifdef EMPTY_DELIVERY_COMMITS
#define commits   (has[me] == HELD || has[me] == EMPTY)
#else
#define commits   (has[me] == HELD)
#endif

/* observe maintains the standing of edge e. The value is a term or a session. */
inline observe(e, entry, value) {
	if
	:: entry == GATED || entry == UNGATED -> latest[e] = value; inTerm[e] = false;
#ifndef UNGATED_KEEPS_STANDING
		standing[e] = standing[e] && entry == GATED
#endif
	:: entry == ADMITTED && value == session[e] -> standing[e] = true; inTerm[e] = true
#ifndef OPENED_KEEPS_STANDING
	:: entry == OPENED -> standing[e] = standing[e] && inTerm[e]
#endif
#ifndef DROPPED_KEEPS_STANDING
	:: entry == DROPPED && value == session[e] -> standing[e] = false
#endif
	:: else
	fi
}

inline apply() {
	lag?oldest, its; printf("0 applies %e %d\n", oldest, its); observe(0, oldest, its); oldest = 0; its = 0
}

/* append commits an entry that concerns the given edge. */
inline append(edge, what, number) {
	if
	:: edge == 0 -> if :: len(lag) == LAG -> apply() :: else fi; lag!what, number
	:: else -> observe(1, what, number)
	fi
}

/* check ends each step that changes an owner. It also records the deliveries that are now available to others. */
inline check() {
	assert(!(owns(0) && owns(1)));
	for (k : 0 .. 1) {
		if
		:: serving && !gone && !has[k] && !excused[k] && (holds[k] || down[k] == DELIVERY) && received[k] == message ->
			released[k] = true
		:: else
		fi
	}
	k = 0
}

inline cut(e) {
	if :: alive(e) -> peer[e] = DEAD :: else fi
}

inline revoke(e) {
	has[e] = 0; claim[e] = 0; claimed[e] = 0;
	excused[e] = holds[e] || down[e];
	if :: alive(e) -> down[e] = ENDED :: else fi
}

inline adopt(e) {
	if
	:: valid(e) && !yields(e) -> assert(!released[e] && claimed[e] == message);
#ifndef CLAIM_IGNORED
		has[e] = HELD
#endif
	:: claim[e] && (!valid(e) || yields(e)) -> assert(!released[e]); has[e] = EMPTY
	:: else
	fi;
#ifdef WITNESS
	if :: has[e] == HELD && holds[e] -> resumes[e]++ :: else fi;
#endif
	claim[e] = 0; claimed[e] = 0
}

/* forget ends the edge's delivery. */
inline forget() {
	holds[me] = 0; received[me] = 0; released[me] = false; excused[me] = false; resumes[me] = 0
}

inline elect(record, lost) {
	d_step { term < TERMS ->
#ifdef INTERRUPTED
		interrupted = interrupted || gate != OPEN && (has[0] == HELD || has[1] == HELD);
#endif
		term++; printf("term %d begins, %e\n", term, record);
		do :: proposals?_, _ :: empty(proposals) -> break od;
		for (k : 0 .. 1) {
			link[k] = 0; linked[k] = 0; listed[k] = 0; claim[k] = 0; claimed[k] = 0; has[k] = 0;
			cut(k); append(k, record, term)
		}
		gate = (record == GATED -> SHUT : OPEN); gone = gone || lost; check()
	}
}

active [2] proctype edge() {
end:	do
	/* Apply, Skip. Only a resume reads the standing, so the model delays Apply until then or until the lag is full. */
	:: d_step { me == 0 && !peer[0] && holds[0] && nempty(lag) -> apply() }
	:: d_step { me == 0 && nempty(lag) -> lag?_, _; printf("0 skips an entry in a snapshot\n");
#ifndef SNAPSHOT_KEEPS_STANDING
		standing[0] = false
#endif
	}
	/* Attach */
	:: d_step { !peer[me] && !link[me] &&
		(holds[me] -> caughtUp && standing[me] && inTime : gate == SHUT || gate == OPEN) ->
		printf("%d attaches in term %d\n", me, term);
		peer[me] = LIVE; link[me] = WAITING; linked[me] = session[me];
		claim[me] = (holds[me] -> strength : 0); claimed[me] = (holds[me] -> received[me] : 0) }
	/* Leave, Close */
	:: d_step { peer[me] == DEAD -> printf("%d leaves its stream\n", me); peer[me] = 0;
#ifndef OLD_STREAM_READ
		down[me] = 0; if :: !holds[me] -> forget() :: else fi
#endif
	}
	:: d_step { me == 0 && !peer[me] && holds[me] && session[me] == 1 -> printf("%d closes its clients\n", me);
		forget(); session[me]++; standing[me] = false; inTerm[me] = false }
	/* The consumer */
	:: d_step { peer[me] && down[me] -> printf("%d reads %e\n", me, down[me]);
		if :: down[me] == DELIVERY -> holds[me] = HELD :: else -> forget() fi;
		down[me] = 0 }
	:: d_step { peer[me] && holds[me] == HELD -> printf("%d returns the message\n", me); holds[me] = RETURNING }

	/* The master's side of the stream: Admit, Deliver, Execute, Revoke, Drop */
	:: d_step { gate == OPEN && link[me] == WAITING && (!claim[me] || inTime) ->
		printf("the master admits %d late\n", me);
		adopt(me); link[me] = LISTED; proposals!ADMITTED, me; check() }
	:: d_step { serving && served(me) && alive(me) && !gone && !owns(1 - me) && !has[me] && !holds[me] && !down[me] ->
		printf("the master delivers to %d\n", me);
		has[me] = HELD; down[me] = DELIVERY; received[me] = message; check() }
	:: d_step { serving && served(me) && alive(me) && holds[me] && has[me] != ACKING && !down[me] ->
		printf("the master executes the request of %d, whose delivery is %e\n", me, holds[me]);
		if
		:: holds[me] == HELD && commits -> has[me] = ACKING; proposals!ACK, me
		:: else -> revoke(me)
		fi;
		check() }
	:: d_step { serving && served(me) && has[me] == HELD && !down[me] && faults < FAULTS ->
		printf("the master closes the connection of %d\n", me); faults++; revoked = true; revoke(me); check() }
	:: d_step { link[me] && link[me] != DROPPING && faults < FAULTS ->
		printf("the master loses the stream of %d\n", me);
		faults++; cut(me); link[me] = DROPPING; claim[me] = 0; claimed[me] = 0; proposals!DROPPED, me;
#ifndef ADMITTED_AFTER_DROPPED
		if :: gate == RESTORED -> listed[me] = 0 :: else fi;
#endif
#ifdef RELEASE_BEFORE_DROPPED
		if :: has[me] == HELD -> has[me] = 0 :: else fi; check()
#endif
	}
	od
}

active proctype master() {
end:	do
	:: elect(GATED, false)
	:: elect(UNGATED, false)
#ifdef VOLATILE
	:: elect(GATED, true)
	:: d_step { serving && gone && message == 0 -> printf("another message gets the place\n");
		message = 1; gone = false }
#endif
	/* Restore */
	:: d_step { gate == SHUT -> printf("the master restores the sessions\n"); gate = RESTORED;
		if
		:: conflict -> assert(revoked); revoke(0); revoke(1)
		:: valid(0) && valid(1) && claim[0] == RETURNING && claim[1] == RETURNING -> revoked = true; revoke(0); revoke(1)
		:: else
		fi;
		for (k : 0 .. 1) {
			if :: link[k] == WAITING -> link[k] = LISTED; listed[k] = linked[k]; adopt(k) :: else fi
		}
		check() }
	/* Propose */
	:: d_step { gate == RESTORED -> printf("the master proposes to open the gate\n");
		gate = PROPOSED; proposals!OPENED, 0; check() }
	/* Commit */
	:: d_step { nempty(proposals) -> proposals?kind, arg; printf("the master commits %e %d\n", kind, arg);
		if
		:: kind == OPENED -> gate = OPEN;
			for (k : 0 .. 1) {
				if :: listed[k] -> append(k, ADMITTED, listed[k]); listed[k] = 0 :: else fi;
				if :: link[k] == LISTED -> link[k] = SERVED :: else fi;
				append(k, OPENED, 0)
			}
		:: kind == ADMITTED -> append(arg, ADMITTED, linked[arg]);
			if :: link[arg] == LISTED -> link[arg] = SERVED :: else fi;
#ifdef AFTER_LATE_ADMISSION
			late[arg] = true
#endif
		:: kind == DROPPED -> append(arg, DROPPED, linked[arg]); link[arg] = 0; linked[arg] = 0; has[arg] = 0
		:: kind == ACK -> assert(!gone); gone = true; has[arg] = 0;
			if :: alive(arg) -> down[arg] = ENDED :: else fi;
#ifdef AFTER_LATE_ADMISSION
			assert(!late[arg] || resumes[arg] < WITNESS)
#elif defined(INTERRUPTED)
			assert(!interrupted || resumes[arg] < WITNESS)
#elif defined(WITNESS)
			assert(resumes[arg] < WITNESS)
#endif
		fi;
		kind = 0; arg = 0; check() }
	od
}
