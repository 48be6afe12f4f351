-- Cluster version 4 changes no table. The package internal/gate lists its features.
SELECT 1;
