package config

const pathSelectorCache = pathPlugins + "/virtualSelectorCacheBrokerPlugin"

// SelectorCache is the virtualSelectorCacheBrokerPlugin.
type SelectorCache struct {
	Enabled         bool
	SingleSelector  bool // a new selector replaces the cached selectors of its queue
	IgnoreWildcards bool // selectors with a wildcard in a LIKE pattern are not cached
}

var selectorCacheKeys = []Key{
	{Name: "messaging.selectorCache", XML: []string{pathSelectorCache}, Type: "element", Without: "no selector is cached",
		set: func(t *target, _ string) (string, error) {
			t.cfg.Messaging.SelectorCache.Enabled = true
			return "", nil
		},
		Doc: "Caches the selectors of the consumers of `selectorAware` virtual topics. A queue then receives matching messages while its consumers are disconnected. The cache is replicated."},
	{Name: "messaging.singleSelectorPerDestination", XML: []string{pathSelectorCache + "@singleSelectorPerDestination"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.SelectorCache.SingleSelector }),
		Doc: "Whether a new selector replaces the cached selectors of its queue."},
	{Name: "messaging.ignoreWildcardSelectors", XML: []string{pathSelectorCache + "@ignoreWildcardSelectors"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Messaging.SelectorCache.IgnoreWildcards }),
		Doc: "Whether selectors with `%` or `_` in a `LIKE` pattern are left out of the cache."},
}
