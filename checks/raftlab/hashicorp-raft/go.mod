module raftlab/hashicorp

go 1.20

require (
	github.com/armon/go-metrics v0.4.1
	github.com/hashicorp/go-hclog v1.6.2
	github.com/hashicorp/raft v1.7.3
	github.com/hashicorp/raft-boltdb v0.0.0-20230125174641-2a8082862702
	github.com/prometheus/client_golang v1.4.0
)
