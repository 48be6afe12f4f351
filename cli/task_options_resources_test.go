package cli

func init() { optionCases["resources"] = optionCase{`{"gpu":2}`, "resources", `"gpu":2`} }
