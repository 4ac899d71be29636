package api

import (
	"context"
	"net/http"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// An Equivalent identifies the page of ActiveMQ's web console, or the MBean operation, that has the
// same effect as an API request. The restrictions that jetty.xml and jolokia-access.xml place on
// that page or operation also apply to the request.
type Equivalent struct {
	Do, On string // action and object for the audit log; Do is empty for a request that only reads

	Page      string // the page of ActiveMQ's web console, below /admin/
	Operation string // the MBean operation or attribute, if ActiveMQ's web console has no such page
	MBean     string // the MBean's keys after brokerName; an empty value means unknown
	Own       bool   // ActiveMQ has no equivalent operation, so the request always needs a login

	attribute bool // Operation is an attribute
	arguments int  // of Operation; all are strings
}

const (
	queueMBean        = "destinationType=Queue,destinationName="
	connectionMBean   = "connector=clientConnectors,connectorName=,connectionViewType=,connectionName="
	transactionMBean  = "transactionType=RecoveredXaTransaction,xid="
	selectorsMBean    = "service=plugin,virtualDestinationSelectoCache="
	subscriptionMBean = "destinationType=Topic,destinationName=,endpoint=Consumer,clientId=,consumerId="
)

// equivalents has an entry for each route.
var equivalents = map[string]Equivalent{
	"GET /me":                             {Page: "index.jsp"},
	"GET /cluster":                        {Page: "index.jsp"},
	"GET /cluster/history":                {Page: "index.jsp"},
	"GET /overview":                       {Page: "index.jsp"},
	"GET /explain":                        {Page: "index.jsp"},
	"GET /backups":                        {Page: "index.jsp"},
	"GET /backups/members":                {Page: "index.jsp"},
	"GET /site":                           {Page: "index.jsp"},
	"GET /reasons":                        {Page: "index.jsp"},
	"GET /destinations":                   {Page: "queues.jsp"},
	"GET /queues":                         {Page: "queues.jsp"},
	"GET /queues/{name}":                  {Page: "queues.jsp"},
	"GET /queues/{name}/why":              {Page: "queues.jsp"},
	"GET /queues/{name}/history":          {Page: "queues.jsp"},
	"GET /bin":                            {Page: "queues.jsp"},
	"GET /topics":                         {Page: "topics.jsp"},
	"GET /topics/{name}":                  {Page: "topics.jsp"},
	"GET /topics/{name}/consumers":        {Page: "topics.jsp"},
	"GET /subscriptions":                  {Page: "subscribers.jsp"},
	"GET /subscription":                   {Page: "subscribers.jsp"},
	"GET /connections":                    {Page: "connections.jsp"},
	"GET /consumers":                      {Page: "queueConsumers.jsp"},
	"GET /queues/{name}/consumers":        {Page: "queueConsumers.jsp"},
	"GET /queues/{name}/producers":        {Page: "queueProducers.jsp"},
	"GET /topics/{name}/producers":        {Page: "topicProducers.jsp"},
	"GET /scheduled":                      {Page: "scheduled.jsp"},
	"GET /bridges":                        {Page: "network.jsp"},
	"GET /messages":                       {Page: "browse.jsp"},
	"GET /queues/{name}/messages":         {Page: "browse.jsp"},
	"GET /queues/{name}/tap":              {Page: "browse.jsp"},
	"GET /queues/{name}/consumed":         {Page: "browse.jsp"},
	"GET /replays":                        {Page: "browse.jsp"},
	"GET /queues/{name}/count":            {Page: "browse.jsp"},
	"GET /queues/{name}/dead-letters":     {Page: "browse.jsp"},
	"GET /queues/{name}/messages/{place}": {Page: "message.jsp"},
	"GET /bin/{id}/messages":              {Page: "browse.jsp"},
	"GET /bin/{id}/messages/{place}":      {Page: "message.jsp"},
	"GET /scheduled/messages":             {Page: "browse.jsp"},
	"GET /scheduled/messages/{id}":        {Page: "message.jsp"},
	"GET /trace":                          {Page: "message.jsp"},
	"POST /trace/history":                 {Page: "message.jsp"},

	"GET /queues/{name}/groups":          {Page: "queues.jsp", Operation: "MessageGroups", MBean: queueMBean, attribute: true},
	"GET /queues/{name}/selectors":       {Page: "queues.jsp", Operation: "selectorsForDestination", MBean: selectorsMBean, arguments: 1},
	"GET /transactions":                  {Page: "index.jsp", Operation: "GlobalTransactionId", MBean: transactionMBean, attribute: true},
	"GET /subscription/consumed":         {Page: "browse.jsp", Operation: "browse", MBean: subscriptionMBean},
	"GET /subscription/messages":         {Page: "browse.jsp", Operation: "browse", MBean: subscriptionMBean},
	"GET /subscription/messages/{place}": {Page: "message.jsp", Operation: "browse", MBean: subscriptionMBean},

	"POST /queues":                 {Do: "create", Page: "createDestination.action"},
	"POST /topics":                 {Do: "create", Page: "createDestination.action"},
	"DELETE /queues/{name}":        {Do: "delete", Page: "deleteDestination.action"},
	"DELETE /topics/{name}":        {Do: "delete", Page: "deleteDestination.action"},
	"POST /queues/{name}/pause":    {Do: "pause", Page: "pauseDestination.action"},
	"POST /queues/{name}/resume":   {Do: "resume", Page: "resumeDestination.action"},
	"POST /queues/{name}/purge":    {Do: "purge", Page: "purgeDestination.action"},
	"POST /queues/{name}/messages": {Do: "send", Page: "sendMessage.action"},
	"POST /topics/{name}/messages": {Do: "send", Page: "sendMessage.action"},
	"POST /queues/{name}/batch":    {Do: "send", Page: "sendMessage.action"},
	"POST /topics/{name}/batch":    {Do: "send", Page: "sendMessage.action"},
	"POST /queues/{name}/remove":   {Do: "remove messages", Page: "deleteMessage.action"},
	"POST /erasures":               {Do: model.EraseAction, Page: "deleteMessage.action"},
	"POST /queues/{name}/retry":    {Do: "retry", Page: "retryMessage.action"},
	"POST /queues/{name}/move":     {Do: "move messages", Page: "moveMessage.action"},
	"POST /queues/{name}/copy":     {Do: "copy messages", Page: "copyMessage.action"},
	"POST /replays":                {Do: "replay", Page: "copyMessage.action"},
	"POST /replays/{id}/continue":  {Do: "replay", Page: "copyMessage.action"},
	"DELETE /replays/{id}":         {Do: "end replay", Page: "copyMessage.action"},
	"POST /subscriptions":          {Do: "create subscription", Page: "createSubscriber.action"},
	"DELETE /subscriptions":        {Do: "delete subscription", Page: "deleteSubscriber.action"},
	"PUT /scheduled/{id}":          {Do: "move-job", Page: "deleteJob.action"},
	"DELETE /scheduled/{id}":       {Do: "remove-job", Page: "deleteJob.action"},
	"POST /bin/{id}/restore":       {Do: "bring back", Page: "moveMessage.action"},
	"DELETE /bin/{id}":             {Do: "empty the bin", Page: "purgeDestination.action"},

	"DELETE /queues/{name}/groups":       {Do: "drop-group", Operation: "removeMessageGroup", MBean: queueMBean, arguments: 1},
	"DELETE /queues/{name}/selectors":    {Do: "drop-selector", Operation: "deleteSelectorForDestination", MBean: selectorsMBean, arguments: 2},
	"DELETE /connections/{id}":           {Do: "disconnect", Operation: "stop", MBean: connectionMBean},
	"POST /transactions/{name}/commit":   {Do: "commit-transaction", Operation: "heuristicCommit", MBean: transactionMBean},
	"POST /transactions/{name}/rollback": {Do: "rollback-transaction", Operation: "heuristicRollback", MBean: transactionMBean},

	"POST /cluster/transfer":     {Do: "transfer", Own: true},
	"POST /cluster/drain":        {Do: "drain", Own: true},
	"POST /cluster/restart":      {Do: model.RestartAction, Own: true},
	"GET /cluster/restart/check": {Do: model.CheckRestartAction, Own: true},
	"POST /cluster/lift":         {Do: model.LiftAction, Own: true},
	"DELETE /cluster/lift":       {Do: model.UndoLiftAction, Own: true},
	"POST /cluster/verify":       {Do: "verify", Own: true},
	"DELETE /cluster/drain":      {Do: "undo drain", Own: true},
	"GET /configuration/diff":    {Do: "compare the configuration", Own: true},
	"POST /configuration/reload": {Do: model.ReloadAction, Own: true},
	"POST /site/promote":         {Do: "promote the site", Own: true},
	"POST /copies":               {Do: "copy the store", Own: true},
	"GET /copies/{id}/{file}":    {Do: "copy the store", Own: true},
	"POST /copies/{id}/verify":   {Do: "copy the store", Own: true},
	"DELETE /copies/{id}":        {Do: "copy the store", Own: true},
	"PUT /backups/latest":        {Do: "complete a backup", Own: true},
	"GET /inspection":            {Do: model.InspectAction, Own: true},
	"GET /configuration":         {Do: "read the configuration", Own: true},
	"GET /audit":                 {Do: "read the audit log", Own: true},
	"GET /log":                   {Do: "read the log", Own: true},
}

// equivalent describes a request that has matched the route.
func (r *route) equivalent(req *http.Request) Equivalent {
	path := strings.TrimPrefix(r.path, previewPrefix)
	e, listed := equivalents[r.method+" "+path]
	if !listed { // a route without an entry gets the strictest restrictions
		e = Equivalent{Do: r.summary, Own: true}
	}
	if e.Page == "" {
		e.Page = "other.action"
	}
	if e.Operation == "removeMessageGroup" && !req.URL.Query().Has("group") {
		e.Operation, e.arguments = "removeAllMessageGroups", 0
	}
	if e.Operation == "deleteSelectorForDestination" && !req.URL.Query().Has("selector") {
		e.Operation, e.arguments = "deleteAllSelectorsForDestination", 1
	}
	if e.Do == "" {
		return e
	}
	e.On = req.PathValue("id") + req.PathValue("name")
	if strings.HasPrefix(path, "/queues/") || strings.HasPrefix(path, "/topics/") {
		e.On = (&call{Request: req}).destination().String()
	}
	return e
}

// Allowed reports whether a Jolokia policy allows the equivalent MBean operation. If the value of a
// key in e.MBean is unknown, the policy must allow the operation for every possible value.
func (e *Equivalent) Allowed(policy *webaccess.Jolokia) bool {
	signature := e.Operation + "(" + strings.TrimPrefix(strings.Repeat(",java.lang.String", e.arguments), ",") + ")"
	return e.Operation == "" || policy.AllowsOnBroker(e.Command(), e.MBean, e.Operation, signature)
}

// Command returns the type of the Jolokia request for e.Operation.
func (e *Equivalent) Command() string {
	if e.attribute {
		return "read"
	}
	return "exec"
}

type equivalentKey struct{}

// describer returns a mux that matches requests as Handler does, but does not run them. It writes
// each request's Equivalent to the pointer that the context holds under equivalentKey.
var describer = sync.OnceValue(func() *http.ServeMux {
	mux := http.NewServeMux()
	for i := range routes {
		mux.HandleFunc(routes[i].method+" "+prefix+routes[i].path, func(_ http.ResponseWriter, req *http.Request) {
			*req.Context().Value(equivalentKey{}).(*Equivalent) = routes[i].equivalent(req)
		})
	}
	return mux
})

// EquivalentOf describes a request to the API without running it.
func EquivalentOf(req *http.Request) Equivalent {
	e := Equivalent{Page: "index.jsp"}
	if _, pattern := describer().Handler(req); pattern != "" {
		describer().ServeHTTP(discard{}, req.WithContext(context.WithValue(req.Context(), equivalentKey{}, &e)))
	}
	return e
}

// discard is an http.ResponseWriter that discards the response.
type discard struct{}

// Header implements http.ResponseWriter.
func (discard) Header() http.Header { return http.Header{} }

// Write implements http.ResponseWriter.
func (discard) Write(p []byte) (int, error) { return len(p), nil }

// WriteHeader implements http.ResponseWriter.
func (discard) WriteHeader(int) {}
