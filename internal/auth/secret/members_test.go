package secret

import "testing"

func TestCredentialMembersOfJSONAreMasked(t *testing.T) {
	t.Parallel()
	masker := new(Masker).With(map[string]string{"LOGIN": `{
  "user": "reporting",
  "size": 1e999,
  "databases": [{"host": "db.example", "Password": "plum\u002dKettle", "api_key": "abc"}],
  "tokens": {"refresh_token": "r3fresh-me", "region": "eu-north"}
}`})
	for text, want := range map[string]string{
		`{'user': 'reporting', 'Password': 'plum-Kettle'}`: `{'user': 'reporting', 'Password': '***'}`,
		`db.example?t=r3fresh%2Dme in eu-north`:            `db.example?t=*** in eu-north`,
		`cGx1bS1LZXR0bGU=`:                                 `***=`,
		`abc is too short to mask`:                         `abc is too short to mask`,
	} {
		if got := masker.Text(text, Edges{}); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestPasswordsInURLsAndConnectionStringsAreMasked(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ secret, text, want string }{
		{"postgres://shop:plum%2FKettle@db.example/shop", "shop plum/Kettle plum%2FKettle db.example", "shop *** *** db.example"},
		{"redis://:plum@Kettle@db.example", "AUTH plum@Kettle", "AUTH ***"},
		{"shop:plumKettle@tcp(db.example)/shop", "-pplumKettle", "-p***"},
		{`{"url":"amqp://shop:plumKettle@mq","admin":"ann@example.org"}`, "plumKettle ann@example.org", "*** ann@example.org"},
		{"jdbc:postgresql://db/shop?password=plumKettle&ssl=true", "[plumKettle]", "[***]"},
		{"host=db.example password='plum Kettle' user=shop", "shop [plum Kettle]", "shop [***]"},
		{"Server=db.example;Pwd=plum&Kettle;Uid=shop", "shop [plum&Kettle]", "shop [***]"},
		{"user: shop\npassword: plumKettle\nuse_token: false", "[plumKettle] false", "[***] false"},
		{"postgres://postgres:postgres@db.example", "postgres is ready", "postgres is ready"},
	} {
		masker := new(Masker).With(map[string]string{"DSN": tt.secret})
		if got := masker.Text(tt.text, Edges{}); got != tt.want {
			t.Errorf("with the secret %s, got %q, want %q", tt.secret, got, tt.want)
		}
	}
}

func TestSettingsAndPlainWordsAreMaskedOnlyInsideTheirSecret(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ secret, harmless string }{
		{`{"password":"x8Kq2mZp41","routing_key":"orders.paid"}`, "orders.paid"},
		{`{"AMQP_ROUTING_KEY":"orders.paid","cacheKey":"orders-v2"}`, "orders.paid orders-v2"},
		{`{"key_prefix":"invoices/","keyspace":"shop_v2"}`, "s3://shop_v2/invoices/7.pdf"},
		{`{"tokenType":"Bearer","api_key":"Example"}`, "Bearer Example"},
		{"postgres://shop:password@db/shop", "/reset-password"},
		{`host=db password='orders'`, `['orders']`},
		{`password="orders"`, `{"queue":"orders"}`},
	} {
		masker := new(Masker).With(map[string]string{"CONFIG": tt.secret})
		if got := masker.Text(tt.harmless, Edges{}); got != tt.harmless {
			t.Errorf("with the secret %s, %q became %q", tt.secret, tt.harmless, got)
		}
		if got := masker.Text(tt.secret, Edges{}); got != Mask {
			t.Errorf("the secret %s became %q", tt.secret, got)
		}
	}
}

func TestPlainWordIsMaskedIfItIsAWholeSecret(t *testing.T) {
	t.Parallel()
	masker := new(Masker).With(map[string]string{"PASSWORD": "orders", "CONFIG": `{"password":"orders"}`})
	if got := masker.Text("/orders/17", Edges{}); got != "/***/17" {
		t.Errorf("got %q", got)
	}
}
