package command

//go:generate go run ../../internal/msgpgen namespace.go

// SetNamespace makes a namespace, or gives it another description.
type SetNamespace struct {
	Name        string `msg:"n"`
	Description string `msg:"d,omitempty"`
}

// Kind implements Command.
func (*SetNamespace) Kind() Kind { return KindSetNamespace }

// DeleteNamespace removes a namespace that holds nothing.
type DeleteNamespace struct {
	Name string `msg:"n"`
}

// Kind implements Command.
func (*DeleteNamespace) Kind() Kind { return KindDeleteNamespace }
