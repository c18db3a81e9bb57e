package bundle

const (
	// StaleAfter is the number of refresh hints without a response after which a trust-domain link is stale.
	StaleAfter = 5
	// FollowsWithin is how long a linked trust domain has to fetch a new root CA before that root starts to sign.
	FollowsWithin = StaleAfter * RefreshHint
)
