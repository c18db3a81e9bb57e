package mesh

// SetRejected replaces the findings about the objects that proxies have rejected. It changes no proxy's configuration.
// A finding with a File is about the object of that name that another cluster exports.
type SetRejected struct{ Findings map[ObjectName][]Finding }

func (SetRejected) update() {}
