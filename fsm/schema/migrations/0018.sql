-- Schedule outcomes and trace contexts are new fields of existing rows.
SELECT 1;
