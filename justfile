# Everyday commands for the tool `just`. It is optional: each recipe is one plain command.

# List the recipes
list:
    @just --list --unsorted

# Build everything, tests included
build:
    cargo build --workspace --all-targets

# Run the everyday tests, or those whose names contain NAME
test *NAME:
    cargo test --workspace {{ NAME }}

# Run the slow tests, or those whose names contain NAME
slow *NAME:
    cargo test --workspace --test slow {{ NAME }}

# Format the code
fmt:
    cargo fmt --all

# Run the continuous integration, or only some SECTIONS of it (as root on Debian)
ci *SECTIONS:
    .ci/run {{ SECTIONS }}

# Preview the manual as a book (needs mdBook)
book:
    mdbook serve book

# Start a development cluster of three nodes in ./conclave-dev
dev *OPTIONS:
    cargo run -- dev {{ OPTIONS }}

# Simulate a cluster under faults: one seed (`just simulate 7`), or many
simulate *ARGUMENTS="--seeds 1..201":
    cargo simulate {{ ARGUMENTS }}

# Build the programs for the next two recipes
programs:
    cargo build --workspace --bins

# List the scenarios
scenarios: programs
    target/debug/jepsen-like list

# Run a scenario: faults on real processes (some need root)
scenario NAME *OPTIONS: programs
    target/debug/jepsen-like run {{ NAME }} --bin target/debug/conclave {{ OPTIONS }}

# Measure the times of the hot path, or of one CASE
bench *CASE:
    cargo microbench -- {{ CASE }}

# Compare the instructions of the hot path with their budget
instructions:
    .ci/run instructions
