package mesh

// AnnotationGlobal on a Service, a Namespace or MeshSettings makes cluster.local names reach other clusters too.
const AnnotationGlobal = "isthmus.dev/global"

// Namespace is the value of a [SetObject] for a namespace that sets [AnnotationGlobal].
type Namespace struct{ Global bool }
