module records

go 1.24

require example.org/conclave/sdk/go v0.0.0

replace example.org/conclave/sdk/go => ../../../../sdk/go
