package job

// SystemLimit is one of the limits that hold for everybody and that nobody can change: no request
// makes a node, or all of them, work for long. What can be changed is a Setting.
type SystemLimit struct {
	Name string `json:"name"`
	// Value is a number of the unit: bytes, milliseconds, or what Description says.
	Value int64       `json:"value"`
	Unit  SettingUnit `json:"unit"`
	// Description is a sentence.
	Description string `json:"description"`
}

// SettingUnit is what the number of a setting counts.
type SettingUnit uint8

// The units.
const (
	// UnitDuration counts milliseconds.
	UnitDuration SettingUnit = iota
	// UnitSize counts bytes.
	UnitSize
	// UnitCount counts what the setting's Description says.
	UnitCount
)

// String returns the word used in API, CLI and docs.
func (u SettingUnit) String() string { return enumName(unitNames[:], u) }

// MarshalText implements encoding.TextMarshaler.
func (u SettingUnit) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *SettingUnit) UnmarshalText(text []byte) error {
	return parseEnum(unitNames[:], "a unit", text, u)
}
