name: Toolchains
description: Installs the tools that the tests need and that .ci/run cannot get from Debian

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - name: Install Maven
      run: |
        curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz" | tar -xzC /opt
        echo "/opt/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
      env:
        VERSION: 3.10.3
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    # The builds of actions/setup-python are for Ubuntu, and the jobs run in a Debian container.
    - name: Install Python
      run: |
        micromamba create --yes --quiet --override-channels --channel conda-forge --prefix /opt/python "python=$(cat .python-version)" pip
        echo /opt/python/bin >> "$GITHUB_PATH"
      shell: bash
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
