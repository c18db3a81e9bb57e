package scope

// Viewer is an authenticated user with their permissions. It is comparable.
type Viewer struct {
	// Name identifies the user in the audit log.
	Name string
	// View is what the user may see. Write and Tap are where they may also change routes and watch live requests.
	View, Write, Tap Scope
}
