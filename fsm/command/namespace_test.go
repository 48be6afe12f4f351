package command

var _ = registerSamples(&SetNamespace{Name: "team-a", Description: "of team A"}, &DeleteNamespace{Name: "team-a"})
