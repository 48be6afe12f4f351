// Package yamldoc is the only YAML reader in Orrery. It applies one rule for scalars, aliases,
// merge keys and duplicate keys to every type of file; docs/reference/yaml.md describes the rule.
// It also rejects documents that would take too much time or memory to parse, or that would be too
// large once their aliases are expanded.
package yamldoc
