# shellcheck shell=bash disable=SC2154
# Builds examples/checkout/Dockerfile and runs `playground test` in it, as the container quickstart does. Sourced by
# container.sh.

get_checkout() {
  python3 -m venv "$libraries/checkout" && "$libraries/checkout/bin/pip" install --quiet --disable-pip-version-check \
    --requirement "$root/examples/clients/requirements.txt"
}

# Stands in for the Python image, so that the test needs no registry. It has the host's Python with the example's
# packages, a shell and libgcc, and no file of the Borealis image.
import_python_image() { # NAME
  local python=$libraries/checkout/bin/python files=$work/python interpreter standard_library
  interpreter=$(readlink -f "$python")
  standard_library=$(readlink -f "$("$python" -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')")
  mkdir -p "$files"/{bin,tmp}
  {
    echo "$interpreter"
    ldd "$interpreter" /bin/sh "$standard_library"/lib-dynload/*.so | grep -oP '\s\K/\S+'
    PATH=$PATH:/sbin ldconfig -p | grep -oP '=> \K.*/lib(gcc_s|pthread|dl|rt)\.so.*'
  } | xargs realpath --no-symlinks | sort -u | xargs cp --dereference --parents --target-directory "$files"
  tar -c --exclude=test --exclude='config-*' -C / "${standard_library#/}" | tar -x -C "$files"
  cp -R "$libraries"/checkout/lib/*/site-packages "$files/packages"
  cp /bin/sh "$files/bin"
  ln -s "$interpreter" "$files/bin/python"
  tar -c -C "$files" . | engine import --change 'ENV PATH=/usr/local/bin:/bin' --change 'ENV PYTHONPATH=/packages' - "$1"
}

test_checkout() { # IMAGE PROGRAM EXIT_CODE TEXT
  local report code=0
  report=$(engine run --rm --network none "$1" borealis-node playground test --scenarios lost-reply --init schema.sql \
    -- python "$2" 2>&1) || code=$?
  echo "$report"
  [[ $code == "$3" && $report == *"$4"* ]]
}

of_checkout() {
  local runtime=localhost/$name-python application=localhost/$name-checkout code=0
  import_python_image "$runtime" \
    && engine build --network none --build-arg "BOREALIS_IMAGE=$image" --build-arg "RUNTIME_IMAGE=$runtime" \
      --tag "$application" --file "$root/examples/checkout/Dockerfile" "$root/examples" \
    && test_checkout "$application" buggy.py 1 "Applied twice: orders has 4 rows instead of 3" \
    && test_checkout "$application" corrected.py 0 "0 failed, 0 ended with an error, 3 passed" || code=1
  engine rmi --force "$application" "$runtime" >/dev/null 2>&1
  return $code
}
