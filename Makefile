# Start with `make demo` or `make test`. Both install what they need. You only need make and Python 3.15 or later.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
AZURITE := $(VENV)/.azurite
# Without compiled modules, each start of Python compiles this project again, and the tests start it very often.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help setup packages azurite demo demo-down unit test faults bench docs check format lock ranges clean

help:
	@echo 'make demo        create three test hosts on this machine and deploy a three-member etcd cluster (as root)'
	@echo 'make demo-down   remove the demo'
	@echo 'make unit        run the quick unit tests, which need no root'
	@echo 'make test        run these, and the four runbooks on a real cluster (as root on Debian)'
	@echo 'make faults      try every fault at every moment, every release and every kind of cluster (as root, for hours)'
	@echo '                 in parts: PART=list shows them, PART=3,5-7 runs these, AGAIN=failed or all repeats; MATRIX=all for every cell'
	@echo 'make bench       measure speed and scale, and write docs/project/performance.md (as root; its parts: BENCH=--help)'
	@echo 'make docs        build the manual into site/; open site/index.html, which needs no network'
	@echo 'make check       check format, lint, types and layers, and build the manual'
	@echo 'make lock        update the files that pin all packages (needs npm)'
	@echo 'make ranges      test the lowest and the newest versions that pyproject.toml allows'
	@echo 'make clean       delete everything that these commands created in this directory'

setup: $(STAMP)

# Install the tested version of every package, checked by hash. Then install the project, built with these packages. uv
# does it in a third of pip's time (36 s instead of 121 s on two cores, with uv's own installation).
$(STAMP): pyproject.toml requirements.lock
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || .ci/packages python3-venv
	$(PYTHON) -m venv $(VENV)
	.ci/uv pip install --quiet --python $(VENV) --require-hashes -r requirements.lock
	.ci/uv pip install --quiet --python $(VENV) --no-deps --no-build-isolation --editable .
	@touch $@

packages:
	@.ci/packages lab

# Azure's emulator, for the tests of az:// stores. It needs Node.js 26 and npm.
azurite: $(AZURITE)/.installed

$(AZURITE)/.installed: tests/contract/azurite/package-lock.json | setup
	mkdir -p $(AZURITE)
	cp tests/contract/azurite/package*.json $(AZURITE)
	npm ci --prefix $(AZURITE) --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

demo: setup packages
	@.ci/demo up

demo-down: setup
	@.ci/demo down

unit: setup
	$(BIN)/pytest -q -n 3 --dist worksteal tests/unit

# If the lab's packages cannot be installed, the unit tests still run, and the last line says why no cluster was deployed.
# The test on hosts waits much, so there is one process more than two cores.
test: setup
	@.ci/packages lab || true
	@TRIES=few $(BIN)/pytest -q -n 3 --dist worksteal

faults: setup
	@[ '$(PART)' = list ] || .ci/packages tests guests
	@[ '$(PART)' = list ] || ! command -v npm >/dev/null || $(MAKE) --silent azurite
	@$(BIN)/python -m tests.parts --part='$(PART)' --again='$(AGAIN)'

# The programs to compare with have an environment of their own: pyinfra needs an older paramiko. So has this one,
# which is installed as users install it: from a wheel, and without the packages for development.
bench: setup
	@.ci/packages bench
	rm -rf $(VENV)/.wheel
	$(PYTHON) -m venv --without-pip $(VENV)/.wheel
	$(BIN)/python -m hatchling build --target wheel --directory $(VENV)/.wheel/dist
	.ci/uv pip install --quiet --compile-bytecode --python $(VENV)/.wheel --constraint requirements.lock $(VENV)/.wheel/dist/*.whl
	@[ -d $(VENV)/.bench ] || $(PYTHON) -m venv --without-pip $(VENV)/.bench
	.ci/uv pip install --quiet --compile-bytecode --python $(VENV)/.bench --require-hashes -r benchmarks/requirements.lock
	$(BIN)/python -m benchmarks $(BENCH)

# With -m, the hooks in docs/site/ can import each other. The theme warns of MkDocs 2, which pyproject.toml excludes.
docs: setup
	NO_MKDOCS_2_WARNING=1 $(BIN)/python -m mkdocs build

check: docs
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache
	$(BIN)/shellcheck .ci/* schedule/systemd/nornir-etcd-mail $$(find nornir_etcd tests/guests -name '*.sh' -o -name '*.bash')

format: setup
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

# The file contains no index URL, so every machine installs from its own package index.
lock:
	.ci/uv pip compile --universal --python-version 3.15 --upgrade --generate-hashes --no-header --no-annotate --no-emit-index-url --quiet \
		pyproject.toml --group dev --output-file requirements.lock
	npm update --prefix tests/contract/azurite --package-lock-only --omit-lockfile-registry-resolved --ignore-scripts --no-audit --no-fund

ranges: setup
	@.ci/ranges

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis .faults demo site
