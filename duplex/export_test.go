package duplex

// SharedUsed lets a test fill the space for blocked requests.
var SharedUsed = &sharedUsed
