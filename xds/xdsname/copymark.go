package xdsname

// CopyMark ends the endpoint ID of the copy that a nearer priority has of a slot.
const CopyMark = "+"
