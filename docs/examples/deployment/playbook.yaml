# Installs or upgrades edgevpn-swift on any distribution. Put two files next to this playbook:
#
#     token                 the mesh's token, which you can encrypt with ansible-vault
#     edgevpn-swift-ARCH    the binary for each architecture: x86_64 or aarch64
- name: Join the mesh
  hosts: all
  become: true
  serial: 1 # An upgrade restarts the node.
  vars:
    edgevpn_options:
      log-level: info
  tasks:
    - name: Create the directories
      ansible.builtin.file: {path: "{{ item }}", state: directory, mode: "0700"}
      loop: [/opt/edgevpn-swift, /etc/edgevpn, /etc/edgevpn/config.d]

    - name: Copy the binary
      ansible.builtin.copy:
        src: edgevpn-swift-{{ ansible_facts.architecture }}
        dest: /opt/edgevpn-swift/edgevpn-swift
        mode: "0755"

    - name: Copy the token, which the node replaces after the cluster bootstrap
      ansible.builtin.copy: {src: token, dest: /etc/edgevpn/token, mode: "0600", force: false}
      no_log: true
      notify: Restart the node

    - name: Set the options
      ansible.builtin.copy:
        content: "{{ edgevpn_options | to_nice_yaml }}"
        dest: /etc/edgevpn/config.d/50-ansible.yaml
        mode: "0600"
      notify: Restart the node

    - name: Install the service
      ansible.builtin.command: /opt/edgevpn-swift/edgevpn-swift install
      register: installation
      changed_when: "'nothing changed' not in installation.stdout"

    - name: Start the service
      ansible.builtin.service: {name: edgevpn-swift, state: started, enabled: true}

  handlers:
    - name: Restart the node
      ansible.builtin.service: {name: edgevpn-swift, state: restarted}
