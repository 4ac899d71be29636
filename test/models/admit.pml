/* Admission: a cluster with pinned keys and without a token replaces members or grows, while some members lag and a
 * stranger can reach every node.
 *
 *     unknown ──Approve──▶ pinned ──Feed──▶ learner ──Promote──▶ member ──Promote──▶ replaced ──Drop──▶ unknown
 *
 * Each step corresponds to a rule of the member table (package membership):
 *
 *     Approve  the leader pins a key in one change, and signs a voucher for the key and the version of that change
 *     Feed     a node receives the leader's table with the log or a snapshot, and closes the links that it rules out
 *     Promote  a learner replaces a member. With -DRESIZE, two learners become additional members.
 *     Drop     the leader removes the key of a replaced member
 *     Visit    the stranger links with an empty node, which trusts anybody
 *     Forge    the stranger gives that node a store with the cluster's ID and a table of the stranger's choice
 *
 * A link carries data, votes, management requests and the notice that a member is fenced, so the model checks links.
 * The fence by a successor is in recover.pml. The stranger has its own key and can sign anything with it. It knows the
 * cluster ID, but not the secret.
 *
 * Not modelled: the bootstrap and the hour after it, in which the first contact is trusted; tables without pins; the
 * token and certificates, which only admit more nodes that an operator has chosen; joint changes (see members.pml).
 *
 * Properties: no node with the cluster's data is linked with the stranger, or with a node whose store the stranger has
 * forged. A node refuses a key after it has applied its removal. Any two current members can link, however far they
 * lag, and so can any majority.
 */
#define N        5
#define STRANGER 5
#define VERSIONS 8

#define only(n)    (1 << (n))
#define has(s, n)  (((s) >> (n)) & 1)
#define count(s)   (has(s, 0) + has(s, 1) + has(s, 2) + has(s, 3) + has(s, 4))

/* The committed tables, by version. Version 1 is the bootstrap. */
byte keys[VERSIONS] = { 0, 7, 0, 0, 0, 0, 0, 0 };
byte added[VERSIONS];          /* the key that this change added, as a set */
byte signer[VERSIONS];         /* the leader that signed the voucher for it */
byte latest = 1;
byte members = 7;              /* the current members */
byte replaced;

/* The version of the table that each node has applied, 0: it has no data of the cluster. */
byte version[N] = { 1, 1, 1, 0, 0 };
byte ahead;                    /* nodes whose log ends with a change that will never commit */
byte visited;                  /* nodes that have a link with the stranger */
byte forged;                   /* nodes whose store comes from the stranger */

byte a, b, v, trusted;         /* used within look */

#define me         _pid
#define blank(n)   (!version[n] && !has(forged, n))
#define learner(n) (version[n] && !has(members | replaced, n))

#ifdef UNCOMMITTED_TABLE
#define own(n)     (version[n] + has(ahead, n))
#else
#define own(n)     version[n]
#endif
#ifdef STORE_WITHOUT_SECRET
#define proves(n)  true
#else
#define proves(n)  (!has(forged, n)) /* a node that has a store must prove the secret */
#endif
#ifdef OLD_VOUCHERS
#define news(n)    true
#else
#define news(n)    (v > own(n))
#endif
#if defined(NO_VOUCHERS)
#define shows(p)   false
#elif defined(VOUCHER_DROPPED_WITH_KEY)
#define shows(p)   (v <= version[p] && (added[v] & keys[version[p]]))
#else
#define shows(p)   (v <= version[p])
#endif

/* trust computes the keys that node n accepts when peer p shows the vouchers of its table. */
inline trust(n, p) {
	trusted = keys[version[n]];
	for (v : 2 .. latest) {
		if :: shows(p) && news(n) && has(trusted, signer[v]) -> trusted = trusted | added[v] :: else fi
	}
#ifdef ANY_SIGNER
	trusted = trusted | only(STRANGER);
#endif
}

inline look() {
	for (a : 0 .. N - 1) {
		for (b : 0 .. N - 1) {
			if
			:: version[a] && a != b ->
				trust(a, b);
				assert(!has(trusted, STRANGER) && !has(visited, a));
				assert(!(has(forged, b) && has(trusted, b) && proves(b)));
				assert(!(has(replaced, b) && version[a] == latest && !has(keys[latest], b) && has(trusted, b)));
				assert(!(has(members, a) && has(members, b)) || has(trusted, b))
			:: else
			fi
		}
	}
	a = 0; b = 0; v = 0; trusted = 0
}

/* A change commits only if a majority has the table before it. */
#define uptodate(n) (has(members, n) && version[n] == latest)
#define leads       (uptodate(me) && 2 * (uptodate(0) + uptodate(1) + uptodate(2) + uptodate(3) + uptodate(4)) > count(members))

inline change(pins) {
	keys[latest + 1] = pins;
	latest++;
	version[me] = latest;
	ahead = ahead & ~only(me)
}

inline approve(n) {
	change(keys[latest] | only(n));
	added[latest] = only(n);
	signer[latest] = me;
	printf("%d pins the key of %d in version %d\n", me, n, latest);
	look()
}

inline promote(new, old) {
	change(keys[latest]);
	members = (members | (new)) & ~(old);
	replaced = replaced | (old);
	printf("%d changes the members to the set %d in version %d\n", me, members, latest);
	look()
}

/* Node 3 replaces node 0. Node 4 then replaces node 1 or node 3. */
#define unknown(n)    (!has(keys[latest] | replaced, n))
#define takes(n, old) (leads && learner(n) && has(members, old) && me != old)

active [N] proctype node() {
end:
	do
	:: d_step { leads && unknown(3) -> approve(3) }
	:: d_step { leads && unknown(4) && !unknown(3) -> approve(4) }
#ifdef RESIZE
	:: d_step { leads && learner(3) && learner(4) -> promote(only(3) | only(4), 0) }
#else
	:: d_step { takes(3, 0) -> promote(only(3), only(0)) }
	:: d_step { takes(4, 1) && replaced -> promote(only(4), only(1)) }
	:: d_step { takes(4, 3) -> promote(only(4), only(3)) }
#endif
	:: d_step { leads && (keys[latest] & replaced) -> change(keys[latest] & ~replaced); printf("%d drops keys in version %d\n", me, latest); look() }
	:: d_step { version[me] < latest && has(keys[latest], me) && proves(me) -> version[me] = latest; ahead = ahead & ~only(me);
#ifndef LINKS_KEPT
		visited = visited & ~only(me);
#endif
		printf("%d is fed version %d\n", me, latest); look() }
#ifdef UNCOMMITTED_TABLE
	:: d_step { uptodate(me) && !ahead -> ahead = only(me); printf("%d appends a change that is lost\n", me) }
#endif
	:: d_step { blank(me) && !has(visited, me) -> visited = visited | only(me); printf("the stranger links with %d\n", me) }
	:: d_step { blank(me) && has(visited, me) -> forged = forged | only(me); printf("the stranger feeds %d\n", me); look() }
	od
}
