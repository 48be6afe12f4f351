package command

var _ = sampled(&SetNamespace{Name: "team-a", Description: "of team A"}, &DeleteNamespace{Name: "team-a"})
