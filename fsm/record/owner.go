package record

//go:generate go run ../../internal/cmd/msgpgen owner.go

// ResourceOwner records which set of resource files manages a resource.
type ResourceOwner struct {
	// Kind is the resource's kind in a resource file, such as "schedule".
	Kind string `msg:"k"`
	// Namespace is "" for the default namespace and for cluster-wide resources.
	Namespace string `msg:"ns,omitempty"`
	Name      string `msg:"n,omitempty"`
	// Set has the form NAMESPACE/NAME.
	Set string `msg:"s"`
}
