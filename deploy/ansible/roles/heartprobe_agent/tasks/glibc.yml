# A Debian package needs the glibc of the machine that has built it.
- name: Compare the host's glibc with the package's
  ansible.builtin.shell: |
    needed=$(dpkg-deb --field {{ heartprobe_agent_copy }} Depends | sed -n 's/.*libc6[^ ]* (>= \([0-9.]*\)[^)]*).*/\1/p')
    own=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)
    dpkg --compare-versions "$own" ge "$needed" || echo "The package needs glibc $needed, and this host has $own."
  register: heartprobe_agent_glibc
  changed_when: false
  check_mode: false

- name: Fall back to the tarball
  when: heartprobe_agent_glibc.stdout | length > 0
  block:
    - name: Keep an installed package, because it resolves names in another way
      ansible.builtin.assert:
        that: heartprobe_agent_format == 'auto' and heartprobe_agent_owner.rc != 0
        fail_msg: >-
          {{ heartprobe_agent_glibc.stdout }} Build the package on your oldest distribution. Or remove the package from the host, and
          set heartprobe_agent_format to tarball, whose program resolves names only by /etc/hosts and DNS.
        quiet: true

    - name: Choose the tarball
      ansible.builtin.set_fact:
        heartprobe_agent_chosen_format: tarball

    - name: Copy the tarball
      ansible.builtin.include_tasks: copy.yml
