package command

//go:generate go run ../../internal/cmd/msgpgen owner.go

// SetResourceOwner records which set manages a resource in the item's namespace. Deleting the
// resource also deletes the record.
type SetResourceOwner struct {
	ResourceKind string `msg:"k"`
	Name         string `msg:"n,omitempty"`
	// Set is "" to make the resource unmanaged.
	Set string `msg:"s,omitempty"`
}

// Kind implements Command.
func (*SetResourceOwner) Kind() Kind { return KindSetResourceOwner }
