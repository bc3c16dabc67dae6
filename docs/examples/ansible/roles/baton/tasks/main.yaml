# Automates the steps of docs/start/install.md. The cluster's files are generated on the first host and
# copied to the other hosts through Ansible's memory, so the control node stores no secrets.

- name: Simulate the installation of the database server
  ansible.builtin.apt:
    name: "{{ baton_server_packages }}"
  check_mode: true
  register: baton_plan
  when: baton_role == 'data' and baton_server_packages | length > 0

- name: Refuse to remove a package or to upgrade a database
  ansible.builtin.fail:
    msg: >-
      apt would remove or upgrade {{ baton_affected | join(', ') }}. Set baton_server_packages to [],
      or to mariadb-backup=VERSION with the version of the installed MariaDB.
  vars:
    baton_harmful_step: '(?m)^(?:Remv |Inst (?=(?:lib)?(?:mysql|mariadb|percona|galera)\S* \[))(\S+)'
    baton_affected: "{{ baton_plan.stdout | default('') | regex_findall(baton_harmful_step) }}"
  when: baton_affected | length > 0

- name: Install the database server
  ansible.builtin.apt:
    name: "{{ baton_server_packages }}"
    fail_on_autoremove: true
  environment: {NEEDRESTART_SUSPEND: "1"} # needrestart could restart a running server
  when: baton_plan is changed

- name: Copy Baton's package
  ansible.builtin.copy:
    src: "{{ baton_package }}"
    dest: /var/cache/baton.deb
    mode: "0644"
  register: baton_copied

- name: Install Baton
  ansible.builtin.apt:
    deb: /var/cache/baton.deb
  environment: {NEEDRESTART_SUSPEND: "1"}
  when: not (ansible_check_mode and baton_copied is changed) # check mode does not copy the package

- name: Check whether this host is already a node
  ansible.builtin.stat:
    path: /etc/systemd/system/multi-user.target.wants/baton.service # `baton setup` creates this link last
  register: baton_node

- name: Set up this host as a node
  when: not baton_node.stat.exists
  vars:
    baton_first: "{{ groups[baton_group] | first }}"
    baton_files: /root/baton-{{ baton_cluster }}
  block:
    - name: Generate the cluster's files
      ansible.builtin.command:
        cmd: >-
          baton init --cluster {{ baton_cluster }} --dir {{ baton_files }}
          {% for host in groups[baton_group] %}
          --{{ hostvars[host].baton_role | default('data') }} {{ host }}={{ hostvars[host].ansible_host }}
          {% endfor %}
          {% for address in baton_addresses %} --address {{ address }} {% endfor %}
          {{ baton_init_options }}
        creates: "{{ baton_files }}"
      when: inventory_hostname == baton_first

    - name: Read this host's files from the first host
      ansible.builtin.shell: set -o pipefail; tar -C {{ baton_files }} -c {{ inventory_hostname }} | base64
      args: {executable: /bin/bash}
      delegate_to: "{{ baton_first }}"
      register: baton_part
      changed_when: false
      no_log: true

    - name: Write the files to this host
      ansible.builtin.shell:
        cmd: mkdir -p -m 700 {{ baton_files }} && base64 -d | tar -C {{ baton_files }} -x
        stdin: "{{ baton_part.stdout | default('') }}"
        creates: "{{ baton_files }}/{{ inventory_hostname }}"
      no_log: true

    - name: Run baton setup
      ansible.builtin.command:
        cmd: baton setup {{ baton_files }}/{{ inventory_hostname }} {{ baton_setup_options }}

- name: Wait until the cluster is healthy
  ansible.builtin.command:
    cmd: baton status --wait
  run_once: true
  changed_when: false
